// Runs the same tests with each kind of shard store: strip files, a raw device and arena files.
#pragma once

#include "store/detail/device_table.h"
#include "store/tests/support.h"

namespace claudefs::store {

inline constexpr DeviceId kDevice{std::byte{7}, std::byte{8}};

enum class Form : u8 { files, device, arenas };
inline const auto kForms = ::testing::Values(Form::files, Form::device, Form::arenas);
inline std::string name_of_form(const ::testing::TestParamInfo<Form>& info) {
  return info.param == Form::files ? "InADirectory" : info.param == Form::device ? "OnADevice" : "InArenas";
}

struct ShardsAt {
  std::string path;
  bool raw = false;
  bool arenas = false;

  static ShardsAt of(std::string path, Form form) {
    return {std::move(path), form == Form::device, form == Form::arenas};
  }
  // The raw device, or the first arena file, which has the same layout.
  std::string units_path() const { return raw ? path : path + "/arenas/0000.arena"; }
  runtime::Task<Result<std::unique_ptr<ShardStore>>> open(runtime::Env& env, u64 bytes_max,
                                                          Kv* kv = nullptr) const {
    const StripIndexOptions index{kv, kDevice, {}, [allowed = arenas] { return allowed; }};
    return raw ? ShardStore::open_device(env, path, bytes_max, index)
               : ShardStore::open(env, path, bytes_max, index);
  }
  u64 bytes_of(u32 length) const {
    return raw || arenas ? u64{detail::units_of_shard(length)} * detail::kUnitBytes
                         : detail::shard_file_bytes(length);
  }
};

inline ShardsAt make_device(const std::string& path, u64 bytes) {
  std::ofstream(path, std::ios::binary).close();
  std::filesystem::resize_file(path, bytes);
  return {path, true};
}

// Finds the place of a shard's byte with the tables on the device.
inline u64 place_on_device(const std::string& path, ShardKey key, u64 byte) {
  using namespace detail;
  std::ifstream file(path, std::ios::binary);
  const u32 units = units_on(std::filesystem::file_size(path));
  std::string table(u64{units} * kEntryBytes, '\0');
  file.seekg(static_cast<std::streamoff>(kGroupsAt));
  file.read(table.data(), static_cast<std::streamsize>(table.size()));
  for (u32 unit = 0; unit < units; ++unit) {
    const auto piece =
        parse_entry(as_bytes(table).subspan(u64{unit} * kEntryBytes, kEntryBytes), unit, kDevice);
    if (!piece || piece->shard.key != key) continue;
    const u64 begins = u64{piece->before} * kUnitBytes;
    if (byte >= begins && byte < begins + u64{piece->count} * kUnitBytes)
      return place_of_unit(unit) + byte - begins;
  }
  ADD_FAILURE() << "it is not on the device";
  return 0;
}

}  // namespace claudefs::store
