# claudefs_units(OUT NAME sources...): what the compiler is given for these sources.
#
# With CLAUDEFS_UNITY, all files of a module are compiled as one unit, and its tests as another. A file of some hundred
# lines reads 120,000 lines of headers, and instantiates the same templates as its neighbours. A unit does both once. So
# private names must be unique in their module. A unit names its files relative to src/, so that every clone shares one
# compiler cache. Daily work (preset `dev`) compiles each file alone, with a precompiled header.
option(CLAUDEFS_UNITY "Compile the files of a module together: for builds from nothing" ON)

# Ninja counts only cores, but a large unit takes the compiler about 3 GiB, and the large ones start together.
set(CLAUDEFS_BUILD_MEMORY "" CACHE STRING "GiB that the compilers may use together (default: the machine's memory)")
if(CLAUDEFS_UNITY)
  if(CLAUDEFS_BUILD_MEMORY STREQUAL "")
    cmake_host_system_information(RESULT mebibytes QUERY TOTAL_PHYSICAL_MEMORY)
  elseif(CLAUDEFS_BUILD_MEMORY MATCHES "^[0-9]+$")
    math(EXPR mebibytes "${CLAUDEFS_BUILD_MEMORY} * 1024")
  else()
    message(FATAL_ERROR "CLAUDEFS_BUILD_MEMORY is '${CLAUDEFS_BUILD_MEMORY}': give a whole number of GiB, such as 8")
  endif()
  math(EXPR compilers "${mebibytes} / 3072")
  if(compilers EQUAL 0)  # to Ninja, 0 means no limit
    set(compilers 1)
  endif()
  set_property(GLOBAL APPEND PROPERTY JOB_POOLS units=${compilers})
  set(CMAKE_JOB_POOL_COMPILE units)
endif()

function(claudefs_units out name)
  if(NOT CLAUDEFS_UNITY)
    set(${out} ${ARGN} PARENT_SCOPE)
    return()
  endif()
  set(text "")
  foreach(source ${ARGN})
    cmake_path(RELATIVE_PATH source BASE_DIRECTORY ${CMAKE_SOURCE_DIR}/src OUTPUT_VARIABLE path)
    string(APPEND text "#include \"${path}\"\n")
  endforeach()
  set(unit ${CMAKE_BINARY_DIR}/units/${name}.cpp)
  file(CONFIGURE OUTPUT ${unit} CONTENT "${text}" @ONLY)
  set(${out} ${unit} PARENT_SCOPE)
endfunction()

# claudefs_precompile(TARGET): with CLAUDEFS_PRECOMPILE, TARGET reads what nearly every file includes from one precompiled
# header. A single changed file then compiles in two thirds of the time.
option(CLAUDEFS_PRECOMPILE "Precompile common headers: for daily work, where single files are compiled again" OFF)
if(CLAUDEFS_PRECOMPILE AND CMAKE_CXX_COMPILER_ID STREQUAL Clang)
  add_compile_options("SHELL:-Xclang -fno-pch-timestamp")  # the compiler cache compares content
endif()
function(claudefs_precompile target)
  if(NOT CLAUDEFS_PRECOMPILE)
    return()
  endif()
  if(NOT TARGET common_headers)
    file(CONFIGURE OUTPUT ${CMAKE_BINARY_DIR}/common_headers.cpp CONTENT "")
    add_library(common_headers OBJECT ${CMAKE_BINARY_DIR}/common_headers.cpp)
    target_link_libraries(common_headers PRIVATE cfs_runtime cfs_wire)
    target_precompile_headers(common_headers PRIVATE <algorithm> <deque> <functional> <map> <memory> <optional> <set> <string> <vector>
      <fmt/format.h> "wire/codec.h" "runtime/env.h" "runtime/scope.h" "runtime/sync.h")
  endif()
  target_precompile_headers(${target} REUSE_FROM common_headers)
endfunction()
