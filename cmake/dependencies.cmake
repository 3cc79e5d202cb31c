# Every library that is linked, as an imported target. Packages, versions and reasons: dependencies.txt.
find_package(PkgConfig REQUIRED)
find_package(Threads REQUIRED)
find_package(OpenSSL 3 REQUIRED)
find_package(GTest REQUIRED)
find_package(benchmark REQUIRED)
find_package(CLI11 REQUIRED)
find_package(nlohmann_json REQUIRED)
find_package(Boost 1.81 REQUIRED)
find_path(CPP_JWT_INCLUDE jwt/jwt.hpp REQUIRED)
add_library(cpp_jwt INTERFACE)
target_include_directories(cpp_jwt SYSTEM INTERFACE ${CPP_JWT_INCLUDE})
include(portable)  # with it, static libraries are found from here on
pkg_check_modules(uring REQUIRED IMPORTED_TARGET liburing)
pkg_check_modules(jemalloc REQUIRED IMPORTED_TARGET jemalloc)
pkg_check_modules(lz4 REQUIRED IMPORTED_TARGET liblz4)
pkg_check_modules(zstd REQUIRED IMPORTED_TARGET libzstd)
pkg_check_modules(isal REQUIRED IMPORTED_TARGET libisal)
pkg_check_modules(expat REQUIRED IMPORTED_TARGET expat)
find_library(ROCKSDB_LIBRARY rocksdb REQUIRED)
add_library(rocksdb INTERFACE)
# The client library calls nothing of it, but would keep its static constructors.
target_link_libraries(rocksdb INTERFACE
  "$<$<NOT:$<BOOL:$<TARGET_PROPERTY:WITHOUT_ROCKSDB>>>:${ROCKSDB_LIBRARY};${ROCKSDB_NEEDS}>")

# BLAKE3 as LLVM ships it: the only packaged C implementation on Debian 12 and Ubuntu 24.04.
# Any version from 15 on has it. That of dependencies.txt comes first, then the newest, then the default directories.
file(GLOB llvm_roots /usr/lib/llvm-* /usr/lib64/llvm*)
list(SORT llvm_roots COMPARE NATURAL ORDER DESCENDING)
find_path(LLVM_INCLUDE llvm-c/blake3.h HINTS /usr/lib/llvm-19 ${llvm_roots} PATH_SUFFIXES include REQUIRED)
cmake_path(GET LLVM_INCLUDE PARENT_PATH llvm_root)
find_library(LLVM_SUPPORT LLVMSupport PATHS ${llvm_root} PATH_SUFFIXES lib lib64 REQUIRED NO_DEFAULT_PATH)
add_library(blake3 INTERFACE)
target_include_directories(blake3 SYSTEM INTERFACE ${LLVM_INCLUDE})
target_link_libraries(blake3 INTERFACE ${LLVM_SUPPORT})
