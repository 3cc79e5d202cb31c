// What the operations on tokens and expiries share. Rows: docs/formats/enrolment.md#rows
#pragma once

#include "meta/client_admin.h"
#include "meta/context.h"
#include "meta/detail/keys.h"
#include "meta/expiries.h"

namespace claudefs::meta {

enum class CredentialRow : char {
  shared_token = 't',
  machine = 'm',
  shared_client = 's',
  client_report = 'c',
  client_by_expiry = 'i',
  process_report = 'p',
};

inline Key credential_key(CredentialRow row) {
  Key key(Table::credential);
  key.text(std::string(1, static_cast<char>(row)));
  return key;
}

struct ExpiryRow {
  std::vector<Expiry> expiries;
  u64 lapses = 0;  // from then on its holder counts as gone
  static auto fields(auto& self) { return field_list(self.expiries, self.lapses); }
  bool operator==(const ExpiryRow&) const = default;
};

std::optional<SharedToken> load_shared_token(const ReadContext& context, const TokenHash& hash);
void remove_shared_token(ApplyContext& context, const TokenHash& hash);  // its clients stay
Result<ListJoinTokens::Reply> read_join_tokens(const ReadContext& context, const ListJoinTokens& op);

}  // namespace claudefs::meta
