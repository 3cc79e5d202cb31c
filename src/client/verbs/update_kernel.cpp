// Keeps the kernel's size and pages of open files current: KernelFiles.
#include "client/detail/state.h"

namespace claudefs::client {
namespace {

// Only an open file has readers, and a snapshot never changes.
FilePtr with_readers(const State& state, InodeId inode) {
  FilePtr file = is_in_snapshot(inode) ? nullptr : state.files.find(inode);
  return file != nullptr && file->handles != 0 ? std::move(file) : nullptr;
}

// True if the size can change from `size` only through this client, or after a recall.
bool is_size_leased(const State& state, InodeId inode, u64 size) {
  const Inode* const leased = state.leases.attributes(inode);
  if (leased == nullptr) return false;
  const FilePtr file = state.files.find(inode);
  if (file == nullptr) return leased->size == size;
  return file->attributes.data_version >= leased->data_version && state.files.visible(*file).size == size;
}

// During a replay, the size lacks the buffered bytes.
Task<bool> refresh_kernel(State& state, Inode current, bool is_inode_locked = false) {
  KernelFiles& kernel = state.kernel.files();
  std::function<bool()> has_writers;
  if (!is_inode_locked && with_readers(state, current.id) != nullptr)
    has_writers = [&state, inode = current.id] {
      const FilePtr file = state.files.find(inode);
      return file != nullptr && file->writers != 0;
    };
  if (!state.session.is_replaying()) co_return co_await kernel.refresh(std::move(current), has_writers);
  if (!kernel.needs_refresh(current)) co_return true;
  kernel.note_failed_refresh(current.id);
  co_return false;
}

}  // namespace

Task<Inode> State::refresh_permissions(Inode inode) {
  const KernelFiles::Lock lock = co_await kernel.files().lock(inode.id);
  const FilePtr file = with_readers(*this, inode.id);
  inode = file != nullptr ? files.visible(*file) : kernel.files().with_last_permissions(std::move(inode));
  if (kernel.files().must_refresh_permissions(inode.id)) (void)co_await refresh_kernel(*this, inode);
  if (file == nullptr) kernel.files().doubt_size(inode.id);  // a local truncation may be newer than `inode`
  co_return inode;
}

Task<Inode> State::update_kernel(FilePtr file, bool reply_must_apply) {
  const KernelFiles::Lock lock = co_await kernel.files().lock(file->id());
  const bool is_refreshed = co_await refresh_kernel(*this, files.visible(*file));
  const Inode current = files.visible(*file);
  if (!is_refreshed && reply_must_apply) co_return current;
  const bool is_leased = is_size_leased(*this, current.id, current.size);
  if (co_await kernel.files().update(current.id, current.size, is_leased) && file->writers != 0)
    kernel.files().note_raise_beside_writers(current.id);
  if (!is_refreshed || !kernel.files().needs_refresh(files.visible(*file))) co_return current;
  (void)co_await refresh_kernel(*this, files.visible(*file));  // the update may have undone a truncation
  co_return files.visible(*file);
}

bool FileSystem::kernel_needs_refresh(InodeId inode) const {
  const FilePtr file = with_readers(*state_, inode);
  const KernelFiles& kernel = state_->kernel.files();
  return file != nullptr &&
         (kernel.may_grow_back(inode) || kernel.needs_refresh(state_->files.visible(*file)));
}

Task<bool> FileSystem::refresh_between_writes(InodeId inode) {
  KernelFiles& kernel = state_->kernel.files();
  const KernelFiles::Lock lock = co_await kernel.lock(inode);
  const FilePtr file = with_readers(*state_, inode);
  if (file == nullptr) co_return false;
  kernel.doubt_lower_size(inode);
  if (!co_await refresh_kernel(*state_, state_->files.visible(*file), true)) co_return false;
  const u64 size = state_->files.visible(*file).size;
  (void)co_await kernel.update(inode, size, is_size_leased(*state_, inode, size));
  co_return true;
}

std::optional<Inode> FileSystem::known_attributes(InodeId inode) {
  const FilePtr file = state_->files.find(inode);
  if (file == nullptr || state_->session.is_replaying()) return std::nullopt;
  if (const Inode* const leased = state_->leases.attributes(inode)) file->learn(*leased);
  return state_->files.visible(*file);
}

bool FileSystem::kernel_lags(const Inode& inode) const {
  return with_readers(*state_, inode.id) != nullptr && state_->kernel.files().lags(inode);
}

bool FileSystem::kernel_may_have_old_permissions(InodeId inode) const {
  return state_->kernel.files().may_have_ignored_permissions(inode);
}

void FileSystem::give_uncached_attributes(InodeId inode) {
  if (!is_in_snapshot(inode)) state_->kernel.files().note_uncached_reply(inode);
}

void FileSystem::give_unconditional_attributes(InodeId inode) {
  state_->kernel.files().note_unconditional_reply(inode);
}

void FileSystem::kernel_has_locked(InodeId inode) { state_->kernel.files().note_inode_locked(inode); }

void FileSystem::kernel_has_processed(InodeId inode, const Ownership& permissions) {
  state_->kernel.files().note_processed(inode, permissions);
}

Task<std::optional<Inode>> FileSystem::update_kernel(Inode inode, AttributesFor purpose,
                                                     AttributeRequest request) {
  FilePtr file = with_readers(*state_, inode.id);
  KernelFiles& kernel = state_->kernel.files();
  if (file == nullptr) {
    if (is_in_snapshot(inode.id) || !kernel.note_closed_reply(inode, purpose, request))
      co_return std::nullopt;
    inode = co_await state_->refresh_permissions(std::move(inode));
    file = with_readers(*state_, inode.id);
    if (file == nullptr) co_return inode;
    co_return co_await state_->update_kernel(file, kernel.must_apply(state_->files.visible(*file), purpose));
  }
  const bool must_apply = kernel.must_apply(inode, purpose);
  if (!kernel.needs_refresh(inode)) {
    if (must_apply || !kernel.lags(inode)) co_return std::nullopt;
    // A blocked write may have locked a page. The GETATTR that must follow waits for it instead.
    if (purpose == AttributesFor::lookup) {
      kernel.void_replies(inode.id);
      co_return inode;
    }
  }
  co_return co_await state_->update_kernel(file, must_apply);
}

Task<Result<void>> FileSystem::update_kernel(HandleId handle) {
  Handle* const found = co_await state_->files.find_handle(handle);
  const FilePtr file = found->file;
  if (!found->flags.read) co_return Result<void>();
  co_await state_->reader.ensure_current(file);
  if (kernel_lags(state_->files.visible(*file))) (void)co_await state_->update_kernel(file);
  if (!kernel_has_earlier_writes(file->id())) co_return Result<void>();
  co_await wait_for_earlier_writes(handle);
  if (kernel_lags(state_->files.visible(*file))) (void)co_await state_->update_kernel(file);
  co_return Result<void>();
}

bool FileSystem::kernel_has_earlier_writes(InodeId inode) const {
  return state_->kernel.files().has_earlier_writes(inode);
}

Task<void> FileSystem::wait_for_earlier_writes(HandleId handle) {
  const Result<Handle*> found = state_->files.find_handle(handle);
  if (!found || !(*found)->flags.read) co_return;
  co_await state_->kernel.files().wait_for_earlier_writes(state_->files.visible(*(*found)->file));
}

void FileSystem::give_size(InodeId inode, u64 size, SizeReply reply) {
  state_->lender.note_size(inode, size);
  if (is_in_snapshot(inode)) return;
  const FilePtr file = with_readers(*state_, inode);
  u64 newest = size;
  if (file != nullptr) {
    const Inode current = state_->files.visible(*file);
    newest = current.size;
    state_->kernel.files().note_open_reply(current);
  }
  state_->kernel.files().give_size(inode, size, newest, reply, is_size_leased(*state_, inode, size));
}

void FileSystem::changed_past_kernel(InodeId inode) {
  state_->kernel.files().doubt_size(inode);
  state_->kernel.files().mark_stale(inode);
}

}  // namespace claudefs::client
