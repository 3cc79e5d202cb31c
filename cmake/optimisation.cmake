# Test builds optimise less where optimising takes longer than running the code.
if(NOT CMAKE_CXX_COMPILER_ID STREQUAL Clang OR NOT (CLAUDEFS_SANITIZE OR CLAUDEFS_MUTANTS))
  return()
endif()
set(light_optimisation -O1)
if(NOT CLAUDEFS_SANITIZE)
  # Accessors are still inlined. Larger functions would be optimised again in each of their callers.
  list(APPEND light_optimisation "SHELL:-mllvm -inline-threshold=25" "SHELL:-mllvm -inlinehint-threshold=50")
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
  list(FILTER targets INCLUDE REGEX "^(cfs_|test_|claudefs$|claudefs-sim$)")
  list(FILTER targets EXCLUDE REGEX "^cfs_(base|runtime|sim|wire|codec|.*_fuzz)$")  # the inner loops of all tests
  foreach(target ${targets})
    if(NOT target MATCHES "^test_")
      target_compile_options(${target} PRIVATE ${light_optimisation})
    endif()
    if(CLAUDEFS_UNITY)  # the preset `dev` keeps its line numbers
      target_compile_options(${target} PRIVATE -g0)
      # Neither these modules nor their libraries catch exceptions, so they need no unwinding code.
      if(target MATCHES "_(net|store|raft|cluster|meta|data|site|node|client|kv|feed|access_nfs|simulator)$")
        target_compile_options(${target} PRIVATE -fignore-exceptions)
      endif()
    endif()
  endforeach()
elseif(CLAUDEFS_SANITIZE STREQUAL thread)
  get_directory_property(targets BUILDSYSTEM_TARGETS)
  list(FILTER targets INCLUDE REGEX "^cfs_(app|manage|admin|web|site|search|migrate|kv|feed|qos|access_(nfs|s3|path))$")
  foreach(target ${targets})  # not on the path of a mount's I/O
    target_compile_options(${target} PRIVATE -O0)
  endforeach()
elseif(NOT CLAUDEFS_FUZZ)
  target_compile_options(cfs_app PRIVATE -O0)
  target_compile_options(cfs_manage PRIVATE -O0)
endif()
