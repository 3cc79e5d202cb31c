# The commit that `claudefs --version` names. Every build refreshes the header, which changes only with the commit, and
# only one small file includes it. So the compiler cache keeps working.
set(commit_header ${CMAKE_BINARY_DIR}/commit.h)
set(write_commit sh ${CMAKE_SOURCE_DIR}/cmake/write-commit ${commit_header})
execute_process(COMMAND ${write_commit})  # for tools that read compile_commands.json before a build
add_custom_target(refresh_commit COMMAND ${write_commit} BYPRODUCTS ${commit_header} VERBATIM)
add_library(cfs_version STATIC src/app/version.cpp)
target_include_directories(cfs_version PRIVATE src)
target_compile_options(cfs_version PRIVATE -include ${commit_header})
set_source_files_properties(src/app/version.cpp PROPERTIES OBJECT_DEPENDS ${commit_header})
add_dependencies(cfs_version refresh_commit)
target_link_libraries(cfs_app PUBLIC cfs_version)
