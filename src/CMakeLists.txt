# Ninja compiles targets in the order in which they are declared. This large one would else be compiled last and alone.
add_library(cfs_app STATIC)

# In reading order. A folder uses only folders above it: DEPS says which.
claudefs_module(base LIBS fmt::fmt PkgConfig::isal)
claudefs_module(runtime DEPS base LIBS PkgConfig::uring Threads::Threads)
claudefs_module(sim DEPS runtime)
claudefs_module(wire DEPS base)
claudefs_module(codec DEPS base wire LIBS blake3 PkgConfig::lz4 PkgConfig::zstd PkgConfig::isal OpenSSL::Crypto)
claudefs_module(objects DEPS runtime LIBS OpenSSL::Crypto TEST_DEPS sim)
claudefs_module(net DEPS runtime wire LIBS OpenSSL::SSL OpenSSL::Crypto TEST_DEPS sim)
claudefs_module(store DEPS runtime wire LIBS rocksdb TEST_DEPS sim)
claudefs_module(raft DEPS store net TEST_DEPS sim)
claudefs_module(cluster DEPS raft TEST_DEPS sim)
claudefs_module(meta DEPS cluster codec TEST_DEPS sim)
claudefs_module(data DEPS meta codec objects TEST_DEPS sim)
claudefs_module(node DEPS data LIBS nlohmann_json::nlohmann_json TEST_DEPS sim)
claudefs_module(client DEPS data TEST_DEPS sim)
claudefs_module(access/fuse DEPS client TEST_DEPS sim)
claudefs_module(access/nfs DEPS client TEST_DEPS sim)
claudefs_module(simulator DEPS node access/nfs sim)
claudefs_module(simtool DEPS simulator LIBS CLI11::CLI11 nlohmann_json::nlohmann_json)
claudefs_module(http DEPS net LIBS Boost::headers TEST_DEPS sim)
claudefs_module(admin DEPS client http LIBS nlohmann_json::nlohmann_json TEST_DEPS sim)
claudefs_module(web DEPS http LIBS nlohmann_json::nlohmann_json cpp_jwt TEST_DEPS sim)
claudefs_module(app DEPS access/fuse access/nfs admin web node objects LIBS CLI11::CLI11 nlohmann_json::nlohmann_json TEST_DEPS simulator)

add_executable(claudefs app/main.cpp)
target_link_libraries(claudefs PRIVATE cfs_app portable)
if(NOT CLAUDEFS_SANITIZE)  # which bring a heap of their own
  target_link_libraries(claudefs PRIVATE PkgConfig::jemalloc)
endif()
# Whole clusters in simulation. The preset `sim`, which has the seeded bugs, is the one to run.
if(NOT CMAKE_BINARY_DIR STREQUAL "${CMAKE_SOURCE_DIR}/build/release")
  add_executable(claudefs-sim simtool/main.cpp)
  # All of access/ and app/, for their seeded bugs; nothing here calls them.
  target_link_libraries(claudefs-sim PRIVATE cfs_simtool cfs_app)
  set_property(TARGET claudefs-sim PROPERTY LINK_LIBRARY_OVERRIDE "WHOLE_ARCHIVE,cfs_access_fuse,cfs_access_nfs,cfs_app")
  if(NOT CLAUDEFS_SANITIZE)
    target_link_libraries(claudefs-sim PRIVATE PkgConfig::jemalloc)
  endif()
endif()
install(TARGETS claudefs RUNTIME DESTINATION bin)
install(CODE "foreach(link bin/cfs sbin/mount.claudefs sbin/mount.fuse.claudefs sbin/umount.fuse.claudefs)
  set(at \$ENV{DESTDIR}\${CMAKE_INSTALL_PREFIX}/\${link})
  get_filename_component(directory \${at} DIRECTORY)
  file(MAKE_DIRECTORY \${directory})
  file(CREATE_LINK ../bin/claudefs \${at} SYMBOLIC)
endforeach()")

include(optimisation)

# These take longest. ctest begins with them, so that no core is idle at the end.
set_tests_properties(simulator data raft client store PROPERTIES COST 1000)
