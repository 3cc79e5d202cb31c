// A NIXL storage back end over the KV cache API: transfers between host memory and objects. docs/kv-cache.md
#include <backend/backend_plugin.h>
#include <claudefs.h>

#include <cerrno>
#include <charconv>
#include <cstdio>
#include <system_error>

namespace {

template <auto Free>
struct Deleter {
  void operator()(auto* handle) const { Free(handle); }
};

nixl_status_t report(nixl_status_t status, const std::string& why) {
  std::fprintf(stderr, "claudefs NIXL plugin: %s\n", why.c_str());
  return status;
}

bool is_miss(int64_t result) { return result == -ENOENT || result == -ETIMEDOUT; }
nixl_status_t report_entry(int64_t result) {
  return report(result == -ERANGE ? NIXL_ERR_MISMATCH : NIXL_ERR_BACKEND,
                std::generic_category().message(static_cast<int>(-result)));
}

std::string key_of(const nixlBlobDesc& object) {
  return object.metaInfo.empty() ? std::to_string(object.devId) : object.metaInfo;
}

std::vector<claudefs_kv_entry> entries_for(const std::vector<std::string>& keys) {
  std::vector<claudefs_kv_entry> entries;
  for (const std::string& key : keys) entries.push_back({key.data(), key.size(), nullptr, 0, 0, 0});
  return entries;
}

nixl_b_params_t default_parameters() { return {{"volume", "kv"}, {"path", "/"}, {"deadline_ms", "5000"}}; }
nixl_mem_list_t memory_types() { return {DRAM_SEG, OBJ_SEG}; }

struct Registration final : nixlBackendMD {
  explicit Registration(std::string object_key) : nixlBackendMD(true), key(std::move(object_key)) {}
  std::string key;
};

struct Transfer final : nixlBackendReqH {
  bool is_read = false;
  std::vector<std::string> keys;
  std::vector<claudefs_kv_entry> entries;
  std::unique_ptr<claudefs_kv_batch, Deleter<claudefs_kv_release>>
      batch;  // last, so that it is released first
};

class Engine final : public nixlBackendEngine {
 public:
  explicit Engine(const nixlBackendInitParams* init) : nixlBackendEngine(init) {
    initErr = open() != NIXL_SUCCESS;
  }

  bool supportsRemote() const override { return false; }
  bool supportsLocal() const override { return true; }
  bool supportsNotif() const override { return false; }
  nixl_mem_list_t getSupportedMems() const override { return memory_types(); }
  nixl_status_t connect(const std::string&) override { return NIXL_SUCCESS; }
  nixl_status_t disconnect(const std::string&) override { return NIXL_SUCCESS; }

  nixl_status_t registerMem(const nixlBlobDesc& memory, const nixl_mem_t& type,
                            nixlBackendMD*& out) override {
    if (type != DRAM_SEG && type != OBJ_SEG) return NIXL_ERR_NOT_SUPPORTED;
    out = new Registration(type == OBJ_SEG ? key_of(memory) : "");
    return NIXL_SUCCESS;
  }
  nixl_status_t deregisterMem(nixlBackendMD* registration) override {
    delete registration;
    return NIXL_SUCCESS;
  }
  nixl_status_t loadLocalMD(nixlBackendMD* registration, nixlBackendMD*& out) override {
    out = registration;
    return NIXL_SUCCESS;
  }
  nixl_status_t unloadMD(nixlBackendMD*) override { return NIXL_SUCCESS; }

  nixl_status_t queryMem(const nixl_reg_dlist_t& objects,
                         std::vector<nixl_query_resp_t>& answers) const override {
    std::vector<std::string> keys;
    for (const nixlBlobDesc& object : objects) keys.push_back(key_of(object));
    std::vector<claudefs_kv_entry> entries = entries_for(keys);
    if (claudefs_kv_longest_prefix(kv_.get(), entries.data(), entries.size(), deadline_ms_) < 0)
      return report(NIXL_ERR_BACKEND, claudefs_last_error());
    answers.clear();
    for (const claudefs_kv_entry& entry : entries) {
      if (entry.result < 0 && !is_miss(entry.result)) return report_entry(entry.result);
      answers.emplace_back();
      if (entry.result >= 0) answers.back() = nixl_b_params_t{{"size", std::to_string(entry.result)}};
    }
    return NIXL_SUCCESS;
  }

  nixl_status_t prepXfer(const nixl_xfer_op_t& operation, const nixl_meta_dlist_t& local,
                         const nixl_meta_dlist_t& remote, const std::string&, nixlBackendReqH*& handle,
                         const nixl_opt_b_args_t*) const override {
    if (local.getType() != DRAM_SEG || remote.getType() != OBJ_SEG || local.descCount() != remote.descCount())
      return report(NIXL_ERR_INVALID_PARAM,
                    "a transfer needs one local DRAM descriptor for each OBJ descriptor");
    auto transfer = std::make_unique<Transfer>();
    transfer->is_read = operation == NIXL_READ;
    for (const nixlMetaDesc& object : remote) {
      if (object.metadataP == nullptr) return report(NIXL_ERR_INVALID_PARAM, "an object is not registered");
      if (!transfer->is_read && object.addr != 0)
        return report(NIXL_ERR_NOT_SUPPORTED, "objects are written whole, at offset 0");
      transfer->keys.push_back(static_cast<const Registration*>(object.metadataP)->key);
    }
    transfer->entries = entries_for(transfer->keys);
    for (size_t i = 0; i < transfer->entries.size(); ++i) {
      transfer->entries[i].buffer = reinterpret_cast<void*>(local[i].addr);
      transfer->entries[i].length = local[i].len;
      transfer->entries[i].offset = remote[i].addr;
    }
    handle = transfer.release();
    return NIXL_SUCCESS;
  }

  nixl_status_t postXfer(const nixl_xfer_op_t&, const nixl_meta_dlist_t&, const nixl_meta_dlist_t&,
                         const std::string&, nixlBackendReqH*& handle,
                         const nixl_opt_b_args_t*) const override {
    auto& transfer = static_cast<Transfer&>(*handle);
    if (transfer.batch && claudefs_kv_wait(transfer.batch.get(), 0) == -EINPROGRESS)
      return NIXL_ERR_REPOST_ACTIVE;
    claudefs_kv_batch* batch = nullptr;
    const int refused =
        claudefs_kv_start(kv_.get(), transfer.is_read ? CLAUDEFS_KV_GET_RANGE : CLAUDEFS_KV_PUT,
                          transfer.entries.data(), transfer.entries.size(), deadline_ms_, &batch);
    transfer.batch.reset(batch);
    return refused == 0 ? NIXL_IN_PROG : report(NIXL_ERR_BACKEND, claudefs_last_error());
  }

  nixl_status_t checkXfer(nixlBackendReqH* handle) const override {
    const auto& transfer = static_cast<Transfer&>(*handle);
    if (!transfer.batch) return NIXL_ERR_NOT_POSTED;
    const int64_t successes = claudefs_kv_wait(transfer.batch.get(), 0);
    if (successes == -EINPROGRESS) return NIXL_IN_PROG;
    if (successes < 0) return report(NIXL_ERR_BACKEND, claudefs_last_error());
    for (const claudefs_kv_entry& entry : transfer.entries)
      if (entry.result < 0)
        return transfer.is_read && is_miss(entry.result) ? NIXL_ERR_NOT_FOUND : report_entry(entry.result);
    return NIXL_SUCCESS;
  }

  nixl_status_t releaseReqH(nixlBackendReqH* handle) const override {
    delete handle;
    return NIXL_SUCCESS;
  }

 private:
  // The other parameters are options of claudefs_connect().
  nixl_status_t open() {
    nixl_b_params_t parameters = getCustomParams();
    parameters.merge(default_parameters());
    const std::string path = parameters.extract("path").mapped(),
                      deadline = parameters.extract("deadline_ms").mapped();
    const char* const end = deadline.data() + deadline.size();
    if (std::from_chars(deadline.data(), end, deadline_ms_).ptr != end || deadline_ms_ <= 0)
      return report(NIXL_ERR_INVALID_PARAM, "deadline_ms must be a positive number");
    std::vector<std::string> texts;
    for (const auto& [name, value] : parameters) texts.push_back(name + "=" + value);
    std::vector<const char*> options;
    for (const std::string& text : texts) options.push_back(text.c_str());
    options.push_back(nullptr);
    claudefs_client* client = nullptr;
    if (claudefs_connect(options.data(), &client) != 0)
      return report(NIXL_ERR_BACKEND, claudefs_last_error());
    client_.reset(client);
    claudefs_kv* kv = nullptr;
    if (claudefs_kv_open(client, path.c_str(), &kv) != 0)
      return report(NIXL_ERR_BACKEND, claudefs_last_error());
    kv_.reset(kv);
    return NIXL_SUCCESS;
  }

  int deadline_ms_ = 0;
  std::unique_ptr<claudefs_client, Deleter<claudefs_disconnect>> client_;
  std::unique_ptr<claudefs_kv, Deleter<claudefs_kv_close>> kv_;
};

}  // namespace

// Without nixlBackendPluginCreator, whose logging would tie the plugin to the Abseil release inside NIXL.
nixlBackendPlugin* nixl_plugin_init() {
  static nixlBackendPlugin plugin{
      .api_version = NIXL_PLUGIN_API_VERSION,
      .create_engine = [](const nixlBackendInitParams* init) -> nixlBackendEngine* {
        return new Engine(init);
      },
      .destroy_engine = [](nixlBackendEngine* engine) { delete engine; },
      .get_plugin_name = [] { return PLUGIN_NAME; },
      .get_plugin_version = claudefs_version,
      .get_backend_options = default_parameters,
      .get_backend_mems = memory_types,
  };
  return &plugin;
}

void nixl_plugin_fini() {}
