# Index workers load DuckDB from ../lib/claudefs beside the executable. tools/setup fetches its makers' build from npm.
string(REPLACE x86_64 x64 duckdb_machine ${CMAKE_SYSTEM_PROCESSOR})
string(REPLACE aarch64 arm64 duckdb_machine ${duckdb_machine})
set(CLAUDEFS_DUCKDB_DIR ${CMAKE_SOURCE_DIR}/build/npm/node_modules/@duckdb/node-bindings-linux-${duckdb_machine}
  CACHE PATH "The directory with libduckdb.so and its LICENSE")
file(MAKE_DIRECTORY ${CMAKE_BINARY_DIR}/lib/claudefs)
file(CREATE_LINK ${CLAUDEFS_DUCKDB_DIR}/libduckdb.so ${CMAKE_BINARY_DIR}/lib/claudefs/libduckdb.so SYMBOLIC)
install(FILES ${CLAUDEFS_DUCKDB_DIR}/libduckdb.so DESTINATION lib/claudefs)
install(FILES ${CLAUDEFS_DUCKDB_DIR}/LICENSE RENAME duckdb DESTINATION share/doc/claudefs/libraries)
