# Test builds optimise less where optimising takes longer than running the code.
if(NOT CMAKE_CXX_COMPILER_ID STREQUAL Clang OR NOT (CLAUDEFS_SANITIZE OR CLAUDEFS_MUTANTS))
  return()
endif()
set(light_optimisation -O1)
if(NOT CLAUDEFS_SANITIZE)  # which has this option everywhere
  list(APPEND light_optimisation "SHELL:-mllvm -fast-isel")
endif()

get_directory_property(tested_modules TESTS)
foreach(module ${tested_modules})
  if(module MATCHES "^(base|runtime|sim|codec|store|raft)$")  # these tests have long loops of their own
    target_compile_options(test_${module} PRIVATE ${light_optimisation})
  else()
    target_compile_options(test_${module} PRIVATE -O0)
  endif()
endforeach()

if(NOT CLAUDEFS_SANITIZE)
  get_directory_property(targets BUILDSYSTEM_TARGETS)
  set(light_modules "app|admin|http|web|simtool|bootstrap|feed|migrate|access_s3|access_path")
  list(FILTER targets INCLUDE REGEX "^(cfs_(${light_modules})|claudefs|claudefs-sim)$")
  foreach(target ${targets})
    target_compile_options(${target} PRIVATE ${light_optimisation})
  endforeach()
elseif(NOT CLAUDEFS_FUZZ)
  target_compile_options(cfs_app PRIVATE -O0)
endif()
