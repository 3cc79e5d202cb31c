# For `tools/package` (preset `package`): an executable that runs on other distributions, too. All libraries are linked
# into it, the C++ library as well. These stay shared:
#   glibc      2.34 or later. What else the compiler's libraries want of it is in portable/older_glibc.cpp
#   OpenSSL 3  so that it gets the security updates of the distribution
#   ISA-L      of which Debian has no static library: the package brings it
option(CLAUDEFS_PORTABLE "Link an executable that runs wherever there are glibc 2.34 and OpenSSL 3" OFF)
add_library(portable INTERFACE)  # for executables
# A cluster may mix architectures, and its replicas must compute the same. These are the defaults of x86-64.
if(CMAKE_SYSTEM_PROCESSOR STREQUAL aarch64)
  add_compile_options(-fsigned-char -ffp-contract=off)
endif()
if(NOT CLAUDEFS_PORTABLE)
  find_package(fmt REQUIRED)
  return()
endif()

set(CMAKE_FIND_LIBRARY_SUFFIXES .a .so)
foreach(name snappy gflags z bz2 lz4 zstd)
  find_library(LIBRARY_${name} ${name} REQUIRED)
  list(APPEND ROCKSDB_NEEDS ${LIBRARY_${name}})
endforeach()

add_library(portable_fmt STATIC cmake/portable/fmt.cpp)
target_compile_definitions(portable_fmt PUBLIC FMT_SHARED)  # as Debian's does, so that the compiler cache knows our sources
add_library(fmt::fmt ALIAS portable_fmt)

target_sources(portable INTERFACE ${CMAKE_SOURCE_DIR}/cmake/portable/older_glibc.cpp)
target_link_options(portable INTERFACE -static-libstdc++ -static-libgcc)
add_executable(test_portable cmake/portable/test.cpp)
target_link_libraries(test_portable PRIVATE portable GTest::gtest GTest::gtest_main)
