# What `cmake --install` and the distribution's package hold besides the executable. `tools/package` makes the package:
# it writes what comes from the executable itself (manual pages, completion, example) to the folder `package` first.
include(GNUInstallDirs)
install(FILES deploy/systemd/claudefs-server.service deploy/systemd/claudefs-nfs.service deploy/systemd/claudefs-address.service
  deploy/systemd/claudefs-renew.service deploy/systemd/claudefs-renew.timer DESTINATION lib/systemd/system)
install(FILES deploy/systemd/claudefs-web.service DESTINATION lib/systemd/system)
install(FILES deploy/systemd/claudefs-s3.service DESTINATION lib/systemd/system)
install(FILES deploy/systemd/claudefs-purge@.service deploy/systemd/claudefs-purge@.timer DESTINATION lib/systemd/system)
install(FILES deploy/prometheus/alerts.yml DESTINATION share/claudefs/prometheus)
install(DIRECTORY deploy/grafana DESTINATION share/claudefs)
install(DIRECTORY deploy/slurm DESTINATION share/claudefs USE_SOURCE_PERMISSIONS)
foreach(package node-chart.js node-react node-react-dom)  # bundled in the web UI
  install(FILES /usr/share/doc/${package}/copyright RENAME ${package} DESTINATION share/doc/claudefs/libraries OPTIONAL)
endforeach()
install(FILES deploy/sysusers/claudefs.conf DESTINATION lib/sysusers.d)
install(FILES deploy/tmpfiles/claudefs.conf DESTINATION lib/tmpfiles.d)
install(FILES deploy/logrotate/claudefs RENAME logrotate DESTINATION share/doc/claudefs)
install(FILES LICENSE RENAME copyright DESTINATION share/doc/claudefs)
install(FILES README.md CHANGELOG.md DESTINATION share/doc/claudefs)
install(DIRECTORY docs deploy/ansible DESTINATION share/doc/claudefs)
install(DIRECTORY ${CMAKE_BINARY_DIR}/package/share DESTINATION . OPTIONAL)

if(CLAUDEFS_PORTABLE)  # what it brings: the library that is not in the executable, and the licences of those that are
  set_target_properties(claudefs PROPERTIES INSTALL_RPATH "\$ORIGIN/../lib/claudefs")
  cmake_path(REPLACE_FILENAME isal_LINK_LIBRARIES libisal.so.2 OUTPUT_VARIABLE isal_file)
  file(REAL_PATH ${isal_file} isal_file)
  install(FILES ${isal_file} RENAME libisal.so.2 DESTINATION lib/claudefs)
  file(CREATE_LINK ${isal_file} ${CMAKE_BINARY_DIR}/lib/claudefs/libisal.so.2 SYMBOLIC)  # tools/package checks it
  foreach(package libbz2-dev libcli11-dev libcpp-jwt-dev libexpat1-dev libfmt-dev libgflags-dev libisal-dev
      libjemalloc-dev liblz4-dev librocksdb-dev libsnappy-dev libtomlplusplus-dev liburing-dev libzstd-dev llvm-19-dev
      nlohmann-json3-dev zlib1g-dev)
    install(FILES ${CMAKE_SYSROOT}/usr/share/doc/${package}/copyright RENAME ${package}
      DESTINATION share/doc/claudefs/libraries)
  endforeach()
endif()

set(CPACK_PACKAGE_NAME claudefs)
set(CPACK_PACKAGE_VENDOR "The ClaudeFS authors")
set(CPACK_PACKAGE_CONTACT "The ClaudeFS authors")
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "distributed POSIX file system: server, client and tools")
set(CPACK_PACKAGING_INSTALL_PREFIX /usr)
set(CPACK_STRIP_FILES ON)
set(CPACK_GENERATOR DEB)
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SECTION admin)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
# For mounts that are made without root, and for an object store.
set(CPACK_DEBIAN_PACKAGE_RECOMMENDS "fuse3, libcurl4 | libcurl4t64, ca-certificates")
set(CPACK_DEBIAN_PACKAGE_SUGGESTS "libfabric1, ibverbs-providers")  # for RDMA
set(CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA ${CMAKE_SOURCE_DIR}/deploy/debian/postinst ${CMAKE_SOURCE_DIR}/deploy/debian/prerm)
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)

set(CPACK_RPM_FILE_NAME RPM-DEFAULT)
set(CPACK_RPM_PACKAGE_LICENSE "MIT AND Apache-2.0 AND BSD-2-Clause AND BSD-3-Clause AND BSL-1.0 AND bzip2-1.0.6 AND Zlib")
# systemd makes the user and the directories. DuckDB needs libstdc++, and rpm does not scan a file without execute bits.
set(CPACK_RPM_PACKAGE_REQUIRES "systemd, libstdc++")
set(CPACK_RPM_PACKAGE_AUTOREQPROV ON)
set(CPACK_PACKAGE_RELOCATABLE OFF)
set(CPACK_RPM_PACKAGE_DESCRIPTION "One program for nodes, clients and administration: claudefs. Its manual is in /usr/share/doc/claudefs.")
set(CPACK_RPM_EXCLUDE_FROM_AUTO_FILELIST_ADDITION  # directories of other packages
  /usr/lib/systemd /usr/lib/systemd/system /usr/lib/sysusers.d /usr/lib/tmpfiles.d /usr/lib64 /usr/sbin
  /usr/share/bash-completion /usr/share/bash-completion/completions /usr/share/man /usr/share/man/man1 /usr/share/zsh
  /usr/share/zsh/site-functions /usr/share/pkgconfig)
set(CPACK_RPM_POST_INSTALL_SCRIPT_FILE ${CMAKE_SOURCE_DIR}/deploy/debian/postinst)
set(CPACK_RPM_PRE_UNINSTALL_SCRIPT_FILE ${CMAKE_SOURCE_DIR}/deploy/debian/prerm)
# Nobody else may rely on the package's own library, and it needs nobody else's.
set(CPACK_RPM_SPEC_MORE_DEFINE "Recommends: fuse3, libcurl
%global __provides_exclude_from /lib/claudefs/
%global __requires_exclude ^libisal[.]so
%global _build_id_links none")

if(CMAKE_CROSSCOMPILING)
  include(format_tests)
  string(REPLACE aarch64 arm64 CPACK_DEBIAN_PACKAGE_ARCHITECTURE ${CMAKE_SYSTEM_PROCESSOR})
  set(CPACK_RPM_PACKAGE_ARCHITECTURE ${CMAKE_SYSTEM_PROCESSOR})
  # dpkg-shlibdeps knows only installed libraries. tools/package checks these versions. The last two are for DuckDB.
  set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS OFF)
  set(CPACK_DEBIAN_PACKAGE_DEPENDS "libc6 (>= 2.34), libssl3 (>= 3.0.0), libgcc-s1, libstdc++6")
  string(APPEND CPACK_RPM_SPEC_MORE_DEFINE "\n%global __strip ${CMAKE_STRIP}")
endif()
include(CPack)
