// The OperationTraits of queued requests.
#pragma once

#include "client/detail/session/operation.h"

namespace claudefs::client {

inline bool changes_names(u16 kind) {
  return kind == meta::Create::kKind || kind == meta::MakeDirectory::kKind ||
         kind == meta::RemoveDirectory::kKind || kind == meta::Unlink::kKind || kind == meta::Rename::kKind ||
         kind == meta::Link::kKind;
}
inline bool is_unlock(u16 kind, const Buffer& body) { return decode_traits(kind, body).unlocks; }
inline bool sets_only_attributes(u16 kind, const Buffer& body) {
  return decode_traits(kind, body).attributes_only;
}
inline auto names_changed_by(u16 kind, const Buffer& body) { return decode_traits(kind, body).old_names; }
inline auto new_name_of(u16 kind, const Buffer& body) { return decode_traits(kind, body).new_name; }
// The directory of the new name.
inline std::optional<InodeId> exchanges_into(u16 kind, const Buffer& body) {
  const OperationTraits traits = decode_traits(kind, body);
  return traits.exchanges ? std::optional(traits.new_name->first) : std::nullopt;
}

}  // namespace claudefs::client
