# Embeds the web UI in cfs_web. It is bundled at configure time, so that tools/tidy finds it before any build.
option(CLAUDEFS_WEB_UI "Embed the web UI and the OpenAPI description; the REST API works without them" ON)
if(CLAUDEFS_WEB_UI)
  set(bundler ${CMAKE_SOURCE_DIR}/tools/bundle-web)
  file(GLOB_RECURSE web_sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/web/src/*)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS
    ${web_sources} ${CMAKE_SOURCE_DIR}/web/openapi.yaml ${bundler})
  execute_process(COMMAND ${bundler} ${CMAKE_BINARY_DIR}/generated/web_assets.inc RESULT_VARIABLE bundling_failed)
  if(bundling_failed)
    message(FATAL_ERROR "Cannot bundle the web UI: run tools/setup, or configure with -DCLAUDEFS_WEB_UI=OFF")
  endif()
  target_include_directories(cfs_web PRIVATE ${CMAKE_BINARY_DIR}/generated)
  target_compile_definitions(cfs_web PRIVATE CLAUDEFS_WEB_UI)
endif()
