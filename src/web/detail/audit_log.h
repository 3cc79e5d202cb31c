// The gateway's own copy of its audit records: one JSON object a line. docs/formats/web.md
#pragma once

#include <string>

#include "web/site.h"

namespace claudefs::web {

class AuditLog {
 public:
  AuditLog(runtime::Env& env, const std::string& directory, SharedAuditLog* shared)
      : env_(env),
        shared_(shared),
        directory_(directory),
        path_(directory + "/audit.jsonl"),
        appending_(env.executor()) {}

  // The record is durable when this succeeds. It supersedes an earlier one with the same "id".
  runtime::Task<Result<void>> append(Json record);
  // The records of the last mebibyte and the shared log's recent ones that `query` selects, newest first.
  Reply recent(http::Fields query);
  runtime::Task<Result<http::BodyStream>> stream();

 private:
  runtime::Env& env_;
  SharedAuditLog* shared_;  // may be nullptr
  const std::string directory_, path_;
  runtime::Mutex appending_;
};

}  // namespace claudefs::web
