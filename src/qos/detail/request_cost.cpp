#include "qos/detail/request_cost.h"

#include "base/mutant.h"
#include "meta/cache.h"
#include "meta/shared_directory.h"
#include "meta/steps.h"

namespace claudefs::qos {
namespace {

constexpr u32 kMaxReadCost = 4 << 20;

constexpr std::array kCountedKinds = {
    meta::Lookup::kKind,          meta::ReadDirectory::kKind, meta::Create::kKind,
    meta::CreateUnnamed::kKind,   meta::MakeDirectory::kKind, meta::Unlink::kKind,
    meta::RemoveDirectory::kKind, meta::Rename::kKind,        meta::Link::kKind,
    meta::SetAttributes::kKind,   meta::kSpanningStep};

// The handler rejects what cannot be decoded.
template <class Message>
Message decode_or_empty(const Buffer& body) {
  return wire::decode<Message>(body).value_or(Message());
}

template <class Read>
RequestCost read_cost(const Read& read) {
  RequestCost cost{.read = std::min(read.length, kMaxReadCost)};
  if constexpr (std::same_as<Read, data::ShardRead>) {
    if (read.may_be_trimmed()) cost.read = std::min<u64>(cost.read, read.part_length);
    cost.read += std::min(read.second_length, kMaxReadCost);
  }
  if constexpr (requires { read.payer; }) cost.session = read.payer;
  return cost;
}

RequestCost batch_cost(const data::ShardReadMany& batch) {
  RequestCost cost{batch.payer};
  for (const data::ShardReadMany::Read& read : batch.reads) cost.read += read_cost(read.alone()).read;
  cost.read = std::min<u64>(cost.read, kMaxReadCost);
  return cost;
}

void add_extents(RequestCost& cost, const std::vector<meta::Extent>& extents) {
  for (const meta::Extent& extent : extents)
    if (const auto* data = std::get_if<meta::InlineData>(&extent.content))
      cost.inline_bytes += data->bytes.size();
}

void add_operation(RequestCost& cost, u16 kind, const Buffer& body) {
  if (kind == meta::CommitWrite::kKind) {
    add_extents(cost, decode_or_empty<meta::CommitWrite>(body).extents);
  } else if (kind == meta::FindFiles::kKind) {
    cost.ops += decode_or_empty<meta::FindFiles>(body).names.size();
  } else if (kind == meta::ShareDirectory::kKind) {
    if (!decode_or_empty<meta::ShareDirectory>(body).name.empty()) ++cost.ops;  // it is a lookup
  } else if (kind == meta::PutFiles::kKind) {
    const auto put = decode_or_empty<meta::PutFiles>(body);
    cost.ops += put.files.size();
    for (const meta::PutFiles::File& file : put.files) add_extents(cost, file.extents);
  } else if (std::ranges::count(kCountedKinds, kind) != 0) {
    ++cost.ops;
  }
}

RequestCost metadata_cost(const cluster::ShardRequest& request, const meta::ShardService& shards) {
  RequestCost cost{request.id.session};
  if (!shards.leads(request.shard)) return cost;
  add_operation(cost, request.kind, request.body);
  if (request.kind != meta::ApplySteps::kKind) return cost;
  const auto batch = decode_or_empty<meta::ApplySteps>(request.body);
  for (const meta::Step& step : batch.steps) add_operation(cost, step.kind, step.body);
  return cost;
}

}  // namespace

u64 RequestCost::of(Resource resource, data::Layout layout) const {
  if (resource != Resource::write) return resource == Resource::read ? read : ops;
  const u64 strips = std::max<u64>(layout.data_shards, 1);
  const u64 parity = CFS_MUTANT(qos_node_charges_parity) ? 0 : layout.parity_shards;
  return inline_bytes + journal_bytes / (1 + parity) + strip_bytes * strips / (strips + parity);
}

RequestCost cost_of(const net::Request& request, const meta::ShardService& shards) {
  const Buffer& body = request.body;
  switch (request.method) {
    case data::JournalAppend::kMethod:
      return {.session = decode_or_empty<data::JournalAppend>(body).writer,
              .journal_bytes = request.payload.size()};
    case data::ShardWrite::kMethod:
      return {.session = decode_or_empty<data::ShardWrite>(body).writer,
              .strip_bytes = request.payload.size()};
    case data::JournalRead::kMethod:
      return read_cost(decode_or_empty<data::JournalRead>(body));
    case data::ShardRead::kMethod:
      return read_cost(decode_or_empty<data::ShardRead>(body));
    case data::ShardReadMany::kMethod:
      return batch_cost(decode_or_empty<data::ShardReadMany>(body));
    case data::StoredRead::kMethod:
      return read_cost(decode_or_empty<data::StoredRead>(body));
    default:
      return metadata_cost(decode_or_empty<cluster::ShardRequest>(body), shards);
  }
}

}  // namespace claudefs::qos
