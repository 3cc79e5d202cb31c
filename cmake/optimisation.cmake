# How much each module is optimised, and why: docs/decisions/0108-build-time.md.
get_directory_property(targets BUILDSYSTEM_TARGETS)
list(FILTER targets INCLUDE REGEX "^(cfs_|test_|claudefs$|claudefs-sim$)")
list(FILTER targets EXCLUDE REGEX "^cfs_(wire|.*_fuzz)$")

# claudefs_options(REGEX options...) adds options to the targets that match; claudefs_options_except, to the others.
function(claudefs_options regex)
  list(FILTER targets INCLUDE REGEX "^(${regex})$")
  foreach(target ${targets})
    target_compile_options(${target} PRIVATE ${ARGN})
  endforeach()
endfunction()
function(claudefs_options_except regex)
  list(FILTER targets EXCLUDE REGEX "^(${regex})$")
  claudefs_options(".*" ${ARGN})
endfunction()

if(CLAUDEFS_SANITIZE OR CLAUDEFS_MUTANTS)
  set(long_tests "test_(base|runtime|sim|codec|store|raft)")  # these have long loops of their own
  claudefs_options(${long_tests} -Og)
  claudefs_options_except("${long_tests}|cfs_.*|claudefs.*" -O0)
endif()

if(CLAUDEFS_SANITIZE STREQUAL thread)  # not on the path of a mount's I/O:
  claudefs_options("cfs_(app|manage|admin|web|site|search|migrate|kv|feed|qos|access_(nfs|s3|path))" -O0)
elseif(CLAUDEFS_SANITIZE)
  claudefs_options("cfs_(app|manage)" -O0)
endif()
if(CLAUDEFS_SANITIZE)
  return()
endif()

set(inner_loops "cfs_(base|runtime|sim|codec)")
set(background "cfs_(migrate|node|site)")
set(commands "cfs_(app|bootstrap|events|feed|search|trace)")
set(administration "cfs_(manage|web)")
if(CLAUDEFS_MUTANTS)
  claudefs_options_except("${inner_loops}|${commands}|test_.*" -O1)
  claudefs_options(${commands} -Og)
elseif(NOT CLAUDEFS_PROFILE)  # a profile says itself what is worth inlining
  claudefs_options("${commands}|${administration}" -Og)
  claudefs_options(${background} -O1)
  # GCC would put the addresses of all coroutines into one section, and the client library could not drop RocksDB.
  claudefs_options(cfs_store -fno-tree-slp-vectorize)
endif()
if(NOT CLAUDEFS_UNITY)  # the preset `dev`
  return()
endif()

# The linker keeps the first copy of an inline function, so the optimised modules must precede the unoptimised ones.
# Only mold goes by the order of the libraries; other linkers go by the order in which they need them.
if(MOLD AND NOT CLAUDEFS_PROFILE)
  claudefs_options(${administration} -O0)
  set(below_web cfs_base cfs_runtime cfs_codec cfs_net cfs_http)
  set(below_manage ${below_web} cfs_objects cfs_store cfs_raft cfs_cluster cfs_meta cfs_data cfs_qos cfs_client
    cfs_access_path cfs_access_fuse cfs_access_nfs cfs_admin cfs_access_s3 cfs_node cfs_site cfs_feed cfs_events
    cfs_bootstrap cfs_search)
  # claudefs-sim links these three whole, so it must name them only once.
  list(TRANSFORM below_manage REPLACE "^cfs_(access_fuse|access_nfs|events)$"
    "$<$<NOT:$<STREQUAL:$<TARGET_PROPERTY:NAME>,claudefs-sim>>:\\0>")
  set_property(TARGET cfs_web PROPERTY INTERFACE_LINK_LIBRARIES_DIRECT ${below_web})
  set_property(TARGET cfs_manage PROPERTY INTERFACE_LINK_LIBRARIES_DIRECT ${below_manage})
  set_property(TARGET cfs_app PROPERTY INTERFACE_LINK_LIBRARIES_DIRECT ${below_manage} cfs_migrate cfs_trace)
endif()

if(NOT CLAUDEFS_MUTANTS)
  claudefs_options(".*" -DFMT_CONSTEVAL=)  # the gate's build checks the format strings
endif()
