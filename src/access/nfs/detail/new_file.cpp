#include "access/nfs/detail/new_file.h"

#include "access/nfs/detail/changes.h"

namespace claudefs::access::nfs::detail {
namespace {

constexpr int kAttempts = 4;  // others may make and remove the name meanwhile

Task<Result<client::Inode>> take_existing(const Target* directory, const NewFile* file) {
  client::Inode there =
      co_await directory->files().lookup(directory->inode.id, file->name, directory->caller);
  if (file->how == NewFile::How::guarded) co_return fail(Errc::exists);
  if (file->how == NewFile::How::exclusive) {
    if (std::pair(there.accessed, there.modified) == times_of(file->verifier)) co_return there;
    co_return fail(Errc::exists);
  }
  co_return there;
}

Task<Result<client::Inode>> make_new(Context* context, const Target* directory, const NewFile* file) {
  client::NewNode node;
  node.parent = directory->inode.id;
  node.name = file->name;
  node.mode = file->attributes.mode.value_or(0600);
  node.umask = file->umask;
  node.caller = directory->caller;
  client::OpenFlags flags;
  flags.write = true;
  flags.caller = directory->caller;
  client::Opened made = co_await directory->files().create_file(std::move(node), std::move(flags));
  (void)co_await directory->files().release(made.handle).result();
  client::AttributeChange change = file->attributes;
  if (file->how == NewFile::How::exclusive)
    std::tie(change.accessed, change.modified) = times_of(file->verifier);
  co_return co_await complete(*context, *directory, std::move(made.inode), std::move(change)).result();
}

}  // namespace

Task<Result<FileMade>> make_file(Context& context, Target directory, NewFile file) {
  for (int attempt = 1;; ++attempt) {
    Result<client::Inode> there = co_await take_existing(&directory, &file).result();
    if (there) co_return FileMade{std::move(*there), false};
    if (there.error().code != Errc::not_found) co_return fail(there.error());
    there = co_await make_new(&context, &directory, &file).result();
    if (there) co_return FileMade{std::move(*there), true};
    if (there.error().code != Errc::exists || attempt == kAttempts) co_return fail(there.error());
  }
}

}  // namespace claudefs::access::nfs::detail
