// A form upload is rewritten into the PUT that it stands for.
#include <algorithm>

#include "access/s3/detail/form.h"
#include "access/s3/detail/text.h"
#include "access/s3/verbs/verbs.h"
#include "base/base64.h"
#include "base/percent_encode.h"

namespace claudefs::access::s3 {
namespace {

struct FormBody {
  FormReader reader;
  http::BodyStream source;
  SizeRange sizes = {};
  u64 received = 0;
};

Task<Result<void>> read_more_of_form(FormBody& form) {
  const Result<Buffer> piece = co_await form.source().result();
  if (!piece || piece->empty()) co_return refuse(400, "IncompleteBody", "the form ends before its file does");
  co_return form.reader.feed(piece->text());
}

Task<Result<Buffer>> next_of_form_file(std::shared_ptr<FormBody> form) {
  std::string content = form->reader.take_content();
  for (; content.empty() && !form->reader.is_complete(); content = form->reader.take_content())
    co_await read_more_of_form(*form);
  form->received += content.size();
  if (form->received > form->sizes.max)
    co_return refuse(400, "EntityTooLarge", "the file is larger than the form's policy allows");
  if (content.empty() && form->received < form->sizes.min)
    co_return refuse(400, "EntityTooSmall", "the file is smaller than the form's policy allows");
  co_return Buffer::adopt(std::move(content));
}

std::string form_field(const Pairs& fields, const std::string& name) {
  const auto found = fields.find(name);
  return found == fields.end() ? "" : found->second;
}

Task<Result<AccessKey>> find_form_signer(Context& context, const Pairs& fields) {
  const std::string policy = form_field(fields, "policy"),
                    credential = form_field(fields, "x-amz-credential");
  const bool is_v4 = !credential.empty();
  const std::size_t slash = std::min(credential.find('/'), credential.size());
  const std::string name = is_v4 ? credential.substr(0, slash) : form_field(fields, "awsaccesskeyid");
  const std::string signature = form_field(fields, is_v4 ? "x-amz-signature" : "signature");
  if (name.empty() && policy.empty()) co_return access_denied("anonymous uploads are refused; sign the form");
  if (name.empty() || policy.empty() || signature.empty())
    co_return invalid_argument("a form needs an access key, a policy and a signature");
  std::optional<AccessKey> key = co_await context.catalog.find_key(name);
  if (!key) co_return refuse(403, "InvalidAccessKeyId", "the access key does not exist");
  const auto scope = is_v4 ? credential.substr(slash) : "";
  co_await verify_form_signature(policy, signature, scope, key->secret);
  co_return std::move(*key);
}

// Nothing of the request's own headers is signed, so none of them is kept.
Result<http::Fields> headers_of_form(const Pairs& fields) {
  http::Fields headers{{"transfer-encoding", "chunked"}};
  for (const auto& [name, value] : fields) {
    if (!name.starts_with("x-amz-") && name != "acl" && name != "content-md5" &&
        !name.starts_with("success_action_") && std::ranges::count(kStoredHeaders, name) == 0)
      continue;
    if (name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-_.") != name.npos ||
        std::ranges::any_of(value, [](unsigned char c) { return c < ' ' || c == 0x7f; }))
      return invalid_argument(fmt::format("the field {} is not a valid header", name));
    headers[name == "acl" ? "x-amz-acl" : name] = value;
  }
  if (fields.contains("tagging")) {
    TRY_ASSIGN(const Pairs tags, tags_from_xml(fields.at("tagging"), kMaxObjectTags));
    for (const auto& [key, value] : tags)
      headers["x-amz-tagging"] += fmt::format("&{}={}", percent_encode(key), percent_encode(value));
  }
  return headers;
}

}  // namespace

Task<Result<void>> accept_form(Call& call) {
  constexpr std::string_view kFileName = "${filename}";
  FormReader reader = co_await FormReader::open(call.request.header("content-type"));
  const auto form = std::make_shared<FormBody>(FormBody{std::move(reader), call.request.body});
  while (!form->reader.has_file()) co_await read_more_of_form(*form);
  Pairs fields = form->reader.fields();
  std::string& key = fields["key"];
  if (const std::size_t at = key.find(kFileName); at != key.npos)
    key.replace(at, kFileName.size(), form->reader.file_name());
  if (key.empty()) co_return invalid_argument("a form needs the field key, before the file");
  fields["bucket"] = call.bucket_name;
  call.access_key = co_await find_form_signer(call.context, fields);
  form->sizes = co_await check_form_policy(from_base64(fields["policy"]).value_or(""), fields,
                                           seconds_of(call.context.env.wall_now()));
  call.key = key;
  call.request.query.clear();
  call.request.headers = co_await headers_of_form(fields);
  call.request.body = [form] { return next_of_form_file(form); };
  co_return Result<void>();
}

Reply post_object(Call& call) {
  http::Response stored = co_await put_object(call);
  const std::string etag = std::ranges::find(stored.headers, "ETag", &Headers::value_type::first)->second;
  const std::string_view redirect = call.request.header("success_action_redirect");
  const std::string_view status = call.request.header("success_action_status");
  const std::string key = percent_encode(call.key, "/");
  std::string location =
      fmt::format("{}/{}", trim(call.request.raw_path, "/").empty() ? "" : "/" + call.bucket_name, key);
  http::Response response{.status = status == "200" ? 200u : 204u};
  if (!redirect.empty()) {
    response.status = 303;
    location = fmt::format("{}{}bucket={}&key={}&etag={}", redirect, redirect.contains('?') ? '&' : '?',
                           call.bucket_name, key, percent_encode(etag));
  } else if (status == "201") {
    XmlWriter xml("PostResponse", false);
    response = xml.add("Location", location)
                   .add("Bucket", call.bucket_name)
                   .add("Key", call.key)
                   .add("ETag", etag)
                   .finish(201);
  }
  response.headers.insert(response.headers.end(), stored.headers.begin(), stored.headers.end());
  response.headers.emplace_back("Location", location);
  co_return response;
}

}  // namespace claudefs::access::s3
