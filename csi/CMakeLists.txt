# The CSI driver: docs/kubernetes.md. A project of its own, so that claudefs needs no gRPC. csi/build runs it.
cmake_minimum_required(VERSION 4.4)
file(STRINGS ../CMakeLists.txt declaration REGEX "^project")
string(REGEX MATCH "[0-9]+[.][0-9]+[.][0-9]+" version "${declaration}")
project(claudefs-csi VERSION ${version} LANGUAGES CXX)
set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)

find_package(PkgConfig REQUIRED)
pkg_check_modules(libraries REQUIRED IMPORTED_TARGET grpc++ protobuf libcurl libcrypto)
find_program(PROTOC protoc REQUIRED)
add_custom_command(OUTPUT csi.pb.cc csi.pb.h DEPENDS csi.proto
  COMMAND ${PROTOC} -I ${CMAKE_SOURCE_DIR} --cpp_out=. csi.proto)

file(GLOB sources CONFIGURE_DEPENDS *.cpp)
add_executable(claudefs-csi ${sources} csi.pb.cc)
set_source_files_properties(${sources} PROPERTIES UNITY_GROUP driver)
set_target_properties(claudefs-csi PROPERTIES UNITY_BUILD ON UNITY_BUILD_MODE GROUP)
target_compile_options(claudefs-csi PRIVATE -Wall -Wextra -Wno-missing-field-initializers -fstack-protector-strong
  -Wno-cpp)  # Abseil includes <ciso646>
target_compile_definitions(claudefs-csi PRIVATE CSI_VERSION="${version}")
target_include_directories(claudefs-csi SYSTEM PRIVATE ${CMAKE_BINARY_DIR})
target_link_libraries(claudefs-csi PRIVATE -Wl,--as-needed PkgConfig::libraries)

install(TARGETS claudefs-csi)
install(DIRECTORY ../deploy/kubernetes DESTINATION share/claudefs-csi USE_SOURCE_PERMISSIONS)
install(FILES ../LICENSE RENAME copyright DESTINATION share/doc/claudefs-csi)
set(CPACK_GENERATOR DEB)
set(CPACK_PACKAGE_CONTACT "The ClaudeFS authors")
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "Kubernetes CSI driver for ClaudeFS, with its Helm chart")
set(CPACK_STRIP_FILES ON)
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SECTION admin)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
set(CPACK_DEBIAN_PACKAGE_DEPENDS "claudefs (>= ${version})")
include(CPack)
