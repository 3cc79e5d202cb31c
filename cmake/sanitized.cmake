# `replay_corpus` runs the fuzz targets on their corpora. In the preset `asan`, all of its modules are sanitized.
get_property(fuzz_objects GLOBAL PROPERTY CLAUDEFS_FUZZ_OBJECTS)
if(CLAUDEFS_SANITIZE AND fuzz_objects)
  add_executable(replay_corpus EXCLUDE_FROM_ALL ${CMAKE_SOURCE_DIR}/tests/corpus/replay.cpp)
  target_link_libraries(replay_corpus PRIVATE ${fuzz_objects})
endif()

# The gate's sanitizers, in the preset `sim`. A second build of everything would take too long, so only these modules
# are compiled again. They replace the plain ones in `test_asan_MODULE` and in `replay_corpus`; target `sanitized`.
if(NOT CLAUDEFS_MUTANTS OR NOT CLAUDEFS_UNITY OR CLAUDEFS_SANITIZE)
  return()
endif()
set(CLAUDEFS_SANITIZED_MODULES base runtime net meta client CACHE STRING "Modules for the target `sanitized`")
add_custom_target(sanitized)

# The linker keeps the first copy of an inline function, so the sanitized objects come first.
function(claudefs_link_sanitized program)
  foreach(module ${CLAUDEFS_SANITIZED_MODULES})
    target_link_libraries(${program} PRIVATE asan_${module}_objects)
    add_dependencies(${program} asan_${module})
  endforeach()
  target_link_libraries(${program} PRIVATE ${ARGN})
  target_link_options(${program} PRIVATE -fsanitize=address -Wl,--gc-sections)
  add_dependencies(sanitized ${program})
endfunction()

foreach(module ${CLAUDEFS_SANITIZED_MODULES})
  add_library(asan_${module} OBJECT EXCLUDE_FROM_ALL ${CMAKE_BINARY_DIR}/units/${module}.cpp)
  target_link_libraries(asan_${module} PRIVATE cfs_${module})
  target_compile_options(asan_${module} PRIVATE -Og -g0 -fsanitize=address -DCLAUDEFS_SANITIZED=1)
  add_library(asan_${module}_objects INTERFACE)
  target_link_libraries(asan_${module}_objects INTERFACE $<TARGET_OBJECTS:asan_${module}> cfs_${module})
endforeach()
foreach(module ${CLAUDEFS_SANITIZED_MODULES})
  add_executable(test_asan_${module} EXCLUDE_FROM_ALL $<TARGET_OBJECTS:test_${module}>)
  get_target_property(libraries test_${module} LINK_LIBRARIES)
  claudefs_link_sanitized(test_asan_${module} ${libraries})
endforeach()

add_executable(replay_corpus EXCLUDE_FROM_ALL ${CMAKE_SOURCE_DIR}/tests/corpus/replay.cpp)
claudefs_link_sanitized(replay_corpus ${fuzz_objects})
