# libclaudefs.so: the C API over the same objects as the executable. The linker drops what only servers need.
set(library_source ${CMAKE_SOURCE_DIR}/src/libclaudefs)
file(CONFIGURE OUTPUT ${CMAKE_BINARY_DIR}/library.cpp CONTENT "")
add_library(claudefs_shared SHARED ${CMAKE_BINARY_DIR}/library.cpp)
target_link_libraries(claudefs_shared PRIVATE "$<LINK_LIBRARY:WHOLE_ARCHIVE,cfs_libclaudefs>" portable)
# nodelete: its threads and its handlers for fork and exit outlive a dlclose. --wrap: see loop_thread.cpp.
target_link_options(claudefs_shared PRIVATE
  "LINKER:--version-script=${library_source}/claudefs.map,--gc-sections,--as-needed,-z,nodelete,--wrap=__cxa_atexit")
set_target_properties(claudefs_shared PROPERTIES
  OUTPUT_NAME claudefs SOVERSION 1 LINK_DEPENDS ${library_source}/claudefs.map
  LIBRARY_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/lib)
if(NOT CLAUDEFS_SANITIZE AND NOT CLAUDEFS_PROFILE STREQUAL "collect")  # their tables keep all functions
  set_target_properties(claudefs_shared PROPERTIES WITHOUT_ROCKSDB ON)
  target_link_options(claudefs_shared PRIVATE "LINKER:-z,defs")
endif()
if(CLAUDEFS_PORTABLE)
  set_target_properties(claudefs_shared PROPERTIES INSTALL_RPATH "\$ORIGIN/claudefs")  # for ISA-L
endif()
add_dependencies(claudefs claudefs_shared)  # tests and packages find it beside the executable

# The build directory has the layout of an installation: bin/, include/, lib/, share/.
configure_file(${library_source}/claudefs.h ${CMAKE_BINARY_DIR}/include/claudefs.h COPYONLY)
configure_file(${library_source}/claudefs.pc.in ${CMAKE_BINARY_DIR}/share/pkgconfig/claudefs.pc @ONLY)
install(TARGETS claudefs_shared LIBRARY DESTINATION lib)
install(FILES ${library_source}/claudefs.h DESTINATION include)
install(FILES ${CMAKE_BINARY_DIR}/share/pkgconfig/claudefs.pc DESTINATION share/pkgconfig)
install(DIRECTORY examples DESTINATION share/doc/claudefs)
