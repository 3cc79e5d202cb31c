// Resolves a whole path. The id of a directory is a hash of the place where it was made (meta/names.h). So
// this guesses the ids of all directories on the path and looks up every component at once: one round trip at
// any depth, unless something on the path was renamed. An answer counts only if those before it led to the
// directory that was asked. A wrong guess costs another round.
#include "base/mutant.h"
#include "base/probe.h"
#include "client/detail/state.h"
#include "meta/names.h"
#include "runtime/scope.h"

namespace claudefs::client {
namespace {

Result<std::vector<std::string>> components_of(std::string_view path) {
  std::vector<std::string> out;
  for (std::size_t at = 0; at < path.size();) {
    const std::size_t end = std::min(path.find('/', at), path.size());
    const std::string_view name = path.substr(at, end - at);
    at = end + 1;
    if (name.empty()) continue;
    if (name == "." || name == "..")
      return fail(Errc::invalid_argument,
                  fmt::format("'{}' is no name of an entry; write the path without it", name));
    if (name.size() > meta::kNameMax) return fail(Errc::name_too_long, "a name has at most 255 bytes");
    out.emplace_back(name);
  }
  return out;
}

// Lookups of the path's remaining components, in a known directory and in the guessed ones that follow it.
struct Guesses {
  struct Found {
    InodeId place{};  // the directory, or the fragment of it that has the name
    u64 started = 0;
    Result<meta::InodeReply> reply;
  };
  u64 started = 0;
  // The directory in which each component is looked up. The last element is where the path leads if it names
  // a directory.
  std::vector<InodeId> places;
  std::vector<Found> found;
  Result<meta::InodeReply> last;  // the attributes of the last of `places`
};

Task<void> look_up(State* state, Guesses* out, std::size_t index, std::string name, Caller caller) {
  meta::Lookup lookup;
  lookup.parent = out->places[index];
  lookup.name = name;
  lookup.caller = std::move(caller);
  auto found = co_await state->names.ask(std::move(lookup), &meta::Lookup::parent, std::move(name)).result();
  if (found)
    out->found[index] = {found->place, found->started, std::move(found->reply)};
  else
    out->found[index].reply = fail(std::move(found.error()));
}

Task<void> look_at_last(State* state, Guesses* out) {
  const InodeId inode = out->places.back();
  out->last = co_await state->session.ask(inode.shard(), meta::GetAttributes(inode)).result();
}

Task<void> guess(State* state, Guesses* out, std::vector<std::string> names, Caller caller) {
  out->started = state->leases.now();
  for (const std::string& name : names)
    out->places.push_back(
        meta::directory_id(out->places.back(), name, 0, state->session.router().shard_count()));
  out->found.resize(names.size());
  std::vector<Task<void>> questions;
  for (std::size_t i = 0; i < names.size(); ++i)
    questions.push_back(look_up(state, out, i, names[i], caller));
  questions.push_back(look_at_last(state, out));
  co_await runtime::join_all(state->env.executor(), std::move(questions));
}

}  // namespace

Task<Result<Inode>> FileSystem::resolve(std::string path, Caller caller) {
  State& state = *state_;
  std::vector<std::string> names = co_await components_of(path);
  InodeId at = state.session.volume().root;
  if (std::ranges::count(names, meta::kSnapshotsDirectory) != 0) {  // no ids can be guessed there
    for (const std::string& name : names) at = (co_await lookup(at, name, caller)).id;
    names.clear();
  }
  while (!names.empty()) {
    Guesses guesses;
    guesses.places = {at};
    co_await guess(&state, &guesses, names, state.session.known_as(caller));
    std::size_t known = 0;
    for (bool is_right = true; is_right; ++known) {
      const Guesses::Found& answer = guesses.found[known];
      const Result<meta::InodeReply>& found = answer.reply;
      // The directory was removed meanwhile, so it has no entries.
      if (!found && found.error().code == Errc::stale) co_return fail(Errc::not_found);
      if (!found) co_return fail(found.error());
      const Inode& next = found->inode;
      state.leases.learn_name(answer.started, answer.place, names[known], next.id);
      const bool is_as_guessed = next.id == guesses.places[known + 1];
      if (known + 1 == names.size()) {
        const bool has_come = is_as_guessed && guesses.last;
        const Inode& last = has_come ? guesses.last->inode : next;
        if (last.type == FileType::none || is_split(last) ||
            state.queries.asked_since(last.id, guesses.started))
          co_return co_await get_attributes(last.id).result();
        co_return state.files.learn(guesses.started, last);
      }
      at = next.id;
      is_right = is_as_guessed || CFS_MUTANT(client_believes_guessed_path);
    }
    CFS_PROBE(client_path_guessed_wrong, "a path leads elsewhere than its names say");
    names.erase(names.begin(), names.begin() + static_cast<std::ptrdiff_t>(known));
  }
  co_return co_await get_attributes(at).result();
}

}  // namespace claudefs::client
