#include "web/detail/assets.h"

#include <initializer_list>

namespace claudefs::web {
namespace {

struct Asset {
  std::string_view path, content_type, etag, content;
};

const std::initializer_list<Asset> kAssets = {
#ifdef CLAUDEFS_WEB_UI
#include "web_assets.inc"
#endif
};

}  // namespace

http::Response serve_asset(const http::Request& request) {
  if (kAssets.size() == 0)
    return http::make_response(404, "this executable was built with CLAUDEFS_WEB_UI=OFF\n");
  if (request.method != "GET") return http::make_response(405, "only GET\n");
  for (const Asset& asset : kAssets) {
    if (asset.path != request.path) continue;
    http::Response response{.status = 304};
    if (request.header("if-none-match") != asset.etag)
      response = http::make_response(200, std::string(asset.content), std::string(asset.content_type));
    response.headers.emplace_back("ETag", asset.etag);
    return response;
  }
  return http::make_response(404, "not found\n");
}

}  // namespace claudefs::web
