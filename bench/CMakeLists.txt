# Each bench/X_bench.cpp is one Google Benchmark program: claudefs_bench(X modules...).
function(claudefs_bench name)
  add_executable(bench_${name} ${name}_bench.cpp)
  target_link_libraries(bench_${name} PRIVATE benchmark::benchmark)
  foreach(module ${ARGN})
    target_link_libraries(bench_${name} PRIVATE cfs_${module})
  endforeach()
endfunction()

claudefs_bench(codec codec)
claudefs_bench(rpc net)
claudefs_bench(raft raft)
claudefs_bench(data codec)
target_link_libraries(bench_data PRIVATE PkgConfig::jemalloc)  # as the program: large buffers come and go
claudefs_bench(directory manage)
claudefs_bench(shards store)

# The load of bench/nfs, where libnfs-dev is installed.
pkg_check_modules(libnfs IMPORTED_TARGET libnfs)
if(libnfs_FOUND)
  add_executable(nfs_load nfs_load.cpp)
  target_link_libraries(nfs_load PRIVATE PkgConfig::libnfs)
endif()

# The file system of bench/floor. Of ClaudeFS it uses only headers with the kernel's constants.
add_executable(bench_floor floor_bench.cpp)
target_include_directories(bench_floor PRIVATE ${CMAKE_SOURCE_DIR}/src)
target_link_libraries(bench_floor PRIVATE PkgConfig::uring fmt::fmt)

# Fills metadata stores for bench/idle-cost.
add_executable(scale_fill scale_fill.cpp)
target_link_libraries(scale_fill PRIVATE cfs_node cfs_bootstrap)

# Hit rates of the eviction policy on synthetic traces.
add_executable(tier_replay tier_replay.cpp)
target_link_libraries(tier_replay PRIVATE cfs_data)

# Start time and memory of a strip store by its size.
add_executable(strip_start strip_start.cpp)
target_link_libraries(strip_start PRIVATE cfs_store PkgConfig::jemalloc)
