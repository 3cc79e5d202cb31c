# Compiler settings that every target shares. Assertions (CFS_CHECK) are on in all of them.
set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin)
if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE Release)
endif()
set(CMAKE_CXX_FLAGS_RELEASE "-O2")  # optimisation.cmake lowers it by module
set(CMAKE_CXX_FLAGS_DEBUG "-O1 -g1")
set(CLAUDEFS_SANITIZE "" CACHE STRING "Sanitizers: address,undefined or thread")

add_compile_options(-Wall -Wextra -Wno-missing-field-initializers -fno-omit-frame-pointer)
# The executable and the shared client library link the same objects. The library drops the functions of servers.
add_compile_options(-fPIC -fno-semantic-interposition -ffunction-sections -fdata-sections)
# Reasons: docs/decisions/0152-compilers.md.
if(CMAKE_CXX_COMPILER_ID STREQUAL GNU AND CMAKE_CXX_COMPILER_VERSION VERSION_GREATER_EQUAL 16)
  # A chain of coroutines needs tail calls, or it fills the stack. GCC makes none below -O2 by itself.
  add_compile_options(-foptimize-sibling-calls)
  # With C++23's longer life of a range's temporaries, GCC crashes on `for (auto x : co_await f())`.
  add_compile_options(-fno-range-for-ext-temps)
  # It takes the files of a unity build for headers, and misjudges coroutine frames, list nodes and 128-byte SQEs.
  add_compile_options(-Wno-subobject-linkage -Wno-maybe-uninitialized -Wno-dangling-pointer -Wno-array-bounds)
elseif(CMAKE_CXX_COMPILER_ID STREQUAL Clang AND CMAKE_CXX_COMPILER_VERSION VERSION_GREATER_EQUAL 22)
  add_compile_options(-Wno-unused-lambda-capture)
else()
  message(FATAL_ERROR "ClaudeFS needs GCC 16 or clang 22, but ${CMAKE_CXX_COMPILER} is "
    "${CMAKE_CXX_COMPILER_ID} ${CMAKE_CXX_COMPILER_VERSION}: see docs/install.md")
endif()
add_compile_definitions(CLAUDEFS_VERSION="${PROJECT_VERSION}")
if(CLAUDEFS_SANITIZE)
  add_compile_options(-fsanitize=${CLAUDEFS_SANITIZE} -fno-sanitize-recover=all -DCLAUDEFS_SANITIZED=1)
  if(CMAKE_CXX_COMPILER_ID STREQUAL Clang AND CMAKE_BUILD_TYPE STREQUAL Debug)
    # The checks triple the code. LLVM's fast instruction selector shortens the build, and keeps every check.
    # Its fast register allocator omits reloads in optimised landing pads, which every cold read passes.
    add_compile_options("SHELL:-mllvm -fast-isel")
    # With -fast-isel, stack colouring can give two live objects the same slot.
    add_compile_options("SHELL:-mllvm -no-stack-coloring")
  endif()
  add_link_options(-fsanitize=${CLAUDEFS_SANITIZE})
endif()
option(CLAUDEFS_MUTANTS "Compile in the seeded bugs of base/mutant.h; for tests only" OFF)
if(CLAUDEFS_MUTANTS)
  add_compile_definitions(CLAUDEFS_MUTANTS=1)
endif()
option(CLAUDEFS_FUZZ "Build the fuzz targets (clang only); best with CLAUDEFS_SANITIZE=address,undefined" OFF)
if(CLAUDEFS_FUZZ)
  add_compile_options(-fsanitize=fuzzer-no-link)
endif()
set(CLAUDEFS_PROFILE "" CACHE STRING "For tools/tune: `collect`, or the file with the profile that guides the optimiser")
if(CLAUDEFS_PROFILE STREQUAL "collect")
  add_compile_options(-fprofile-generate)
  add_link_options(-fprofile-generate)
elseif(CLAUDEFS_PROFILE)
  add_compile_options(-fprofile-use=${CLAUDEFS_PROFILE})
endif()
# The compiler is faster with jemalloc and huge pages, and makes the same code.
set(compiler_heap LD_PRELOAD=libjemalloc.so.2 MALLOC_CONF=thp:always,dirty_decay_ms:-1)
find_program(CCACHE ccache)
if(CCACHE)
  # Paths count relative to the sources, so every clone and worktree shares one cache.
  set(CMAKE_CXX_COMPILER_LAUNCHER
      ${CMAKE_COMMAND} -E env ${compiler_heap} CCACHE_BASEDIR=${CMAKE_SOURCE_DIR} CCACHE_NOHASHDIR=1
      CCACHE_SLOPPINESS=pch_defines,time_macros ${CCACHE})  # which a precompiled header needs
endif()
find_program(MOLD mold)
if(MOLD AND NOT CLAUDEFS_PROFILE STREQUAL "collect")  # mold 1.10 crashes on the counters
  add_link_options(-fuse-ld=mold)
  if(CLAUDEFS_SANITIZE OR CLAUDEFS_MUTANTS)
    # The linker keeps the first copy of an inline function. Libraries come first, because some tests are not optimised.
    set(CMAKE_CXX_LINK_EXECUTABLE "<CMAKE_CXX_COMPILER> <FLAGS> <LINK_FLAGS> -o <TARGET> <LINK_LIBRARIES> <OBJECTS>")
  endif()
endif()
