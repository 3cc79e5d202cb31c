# The NIXL back end: docs/kv-cache.md. A project of its own, because it must match the user's NIXL and its compiler.
cmake_minimum_required(VERSION 4.4)
project(claudefs_nixl LANGUAGES CXX)
set(CMAKE_CXX_STANDARD 20)  # as NIXL has
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)
add_compile_options(-Wall -Wextra)

set(NIXL_SOURCE_DIR "" CACHE PATH "The source tree of the NIXL release that will load the plugin")
if(NOT EXISTS "${NIXL_SOURCE_DIR}/src/api/cpp/backend/backend_plugin.h")
  message(FATAL_ERROR "Pass -DNIXL_SOURCE_DIR=DIR, the source tree of your NIXL release")
endif()
find_path(ABSL_INCLUDE_DIR absl/log/log.h REQUIRED)  # NIXL's headers include it
find_package(PkgConfig REQUIRED)
pkg_check_modules(claudefs REQUIRED IMPORTED_TARGET claudefs)
set(source ${NIXL_SOURCE_DIR}/src)
include_directories(SYSTEM ${source}/api/cpp ${source}/utils ${source}/core/telemetry ${ABSL_INCLUDE_DIR})

# LMCache accepts only the names of NIXL's own back ends, so there is a second copy named OBJ.
foreach(name CLAUDEFS OBJ)
  add_library(plugin_${name} MODULE plugin.cpp)
  target_compile_definitions(plugin_${name} PRIVATE PLUGIN_NAME="${name}")
  target_link_libraries(plugin_${name} PRIVATE PkgConfig::claudefs)
endforeach()

find_library(NIXL_LIBRARY nixl)
if(NIXL_LIBRARY)
  add_executable(agent_test agent_test.cpp)
  target_link_libraries(agent_test PRIVATE -Wl,--copy-dt-needed-entries ${NIXL_LIBRARY})
endif()
