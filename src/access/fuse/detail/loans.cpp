// What the session lends to the further reactors, and its record of what they have answered.
#include <fcntl.h>

#include "access/fuse/detail/sample.h"
#include "access/fuse/detail/session.h"
#include "access/fuse/detail/spread_device.h"

namespace claudefs::access::fuse::detail {

void Session::start_spreading() {
  const SessionOptions& options = context_.options;
  // Lanes know neither the node ids of passthrough nor how to check permissions.
  lends_ = options.kernel_checks_permissions && !options.kernel_writeback && !context_.passthrough;
  std::shared_ptr<const LoanAccess> loans;
  if (lends_)
    loans = std::make_shared<const LoanAccess>(
        LoanAccess{context_.fs.lending().begin(*this), context_.fs.volume().root, options.entry_valid,
                   options.attributes_valid, options.io_bytes_max, options.speaks_for});
  spread_->start(
      options.io_bytes_max, std::move(loans), [this](Buffer packet) { take(std::move(packet)); },
      options.records);
}

bool Session::allows_loans() const {
  const auto& traces_all = context_.options.traces_all;
  return !ended_ && !paused_ && !is_recovering_ && context_.renamed.may_cache_name(false) &&
         !(traces_all && traces_all());
}

bool Session::allows_cold_lookups() const { return spread_->lanes_read(); }

bool Session::knows(InodeId inode) const { return kernel_.lookups_of(inode) != 0; }

// Lanes open only cached descriptors.
bool Session::may_lend_file(const client::Inode& inode, bool is_being_written) const {
  return !opens_direct(context_, O_RDONLY, is_being_written) && kernel_.may_lend(inode);
}

bool Session::may_lend_for_writing(client::HandleId handle, InodeId inode) const {
  return kernel_.may_lend_for_writing(handle, inode);
}

bool Session::may_lend_names(InodeId directory, InodeId place) const {
  return !kernel_.names().is_contended(place) && !context_.doubts_permissions(directory) &&
         !context_.must_check_lookups_in(directory) && !context_.directories.has_retired(directory);
}

// A lookup of the name must not be the second one of a rename that another mount has done: RenameRaces.
bool Session::may_lend_name(InodeId parent, const std::string& name, InodeId inode) const {
  if (name == meta::kSnapshotsDirectory) return false;
  if (!knows(inode)) return true;
  const Place place{parent, name};
  const std::vector<Place> cached = context_.dentries.places_of(inode);
  if (std::ranges::any_of(cached, [&](const Place& other) { return other != place; })) return false;
  const KernelInode& known = *kernel_.find(inode);
  return (known.name_hash == hash_of(place) && !known.has_several_names) ||
         !context_.rename_races.may_hold_elsewhere(inode, place);
}

// The next requests about the same files are then answered where they arrive.
void Session::lend_after(const Request& request, const Reply& reply) {
  if (!lends_ || !spread_->lanes_read()) return;
  client::Lending& lending = context_.fs.lending();
  switch (request.opcode()) {
    case FUSE_LOOKUP:
      if (reply.names.empty() || reply.names.front().is_directory) return;
      return lending.lend_names(request.node(), request.names[0]);
    case FUSE_READDIRPLUS:
      for (const Reply::Name& name : reply.names) lending.lend(name.inode);
      return;
    case FUSE_GETATTR:
    case FUSE_OPEN:
    case FUSE_READ:
      return lending.lend(request.node());
    case FUSE_WRITE:
      if (const auto in = request.as<fuse_write_in>(); is_plain_write(in))
        lending.lend_for_writing(client::HandleId{in.fh});
      return;
    default:
      return;
  }
}

void Session::on_use(const client::LoanUse& use) {
  ++stats_.requests;
  ++stats_.lent;
  if (use.is_cold_lookup) ++stats_.cold_lookups;
  kernel_.on_use(use);
  if (use.is_write) context_.rollbacks.note_lent_request(use.inode, use.by.thread);
  Request request;
  request.header = {.opcode = use.by.operation, .uid = use.by.uid, .pid = use.by.thread};
  request.inode = use.name != nullptr ? use.parent : use.inode;
  if (use.name != nullptr) request.names.push_back(*use.name);
  context_.rename_races.begin(request);
  Reply reply;
  if (use.attributes != nullptr) reply.tells(*use.attributes);
  if (use.name != nullptr) {
    Place place{use.parent, *use.name};
    context_.rename_races.found({use.by.thread, place, use.by.began}, use.inode);
    context_.rename_races.finish(request);
    context_.places.vacate(place);
    reply.looked_up.push_back(use.inode);
    reply.names.push_back(
        {std::move(place), use.inode,
         std::max(std::min(use.name_valid, kMaxNameTimeout), context_.options.entry_valid)});
  }
  record_reply(context_, request, reply);

  const runtime::Duration latency = use.answered - use.by.began;
  report_operation(request, sample_of(request, reply, latency).transform([&](client::OperationSample sample) {
    sample.bytes = use.bytes;
    return sample;
  }));
  const auto& begin_trace = context_.options.begin_trace;
  if (const auto trace = begin_trace ? begin_trace(use.by.thread, use.by.uid) : nullptr) {
    trace->record.start_unix_ns -= (env_.now() - use.by.began).count();
    (void)trace->add({.name = std::string(find_shape(use.by.operation)->name),
                      .detail = use.name != nullptr ? *use.name : fmt::format("inode {}", use.inode.value),
                      .duration_ns = latency.count()});
  }
}

}  // namespace claudefs::access::fuse::detail
