// Drives the plugin through NIXL's own agent. tests/cluster/test_nixl.py runs it on a small cluster, which it
// fills.
#include <nixl.h>
#include <signal.h>

#include <cstdio>
#include <cstdlib>
#include <thread>

#define CHECK(condition) \
  ((condition) ? void() : (std::fprintf(stderr, "line %d: %s\n", __LINE__, #condition), std::_Exit(1)))

namespace {

using namespace std::chrono_literals;
constexpr size_t kBlock = 4 << 20;

struct Host {
  explicit Host(const char* plugin) : name(plugin), agent(name, nixlAgentConfig(false)) {
    nixlBackendH* backend = nullptr;
    CHECK(agent.createBackend(name, {{"volume", "default"}}, backend) < 0);
    CHECK(agent.createBackend(name, {{"deadline_ms", "soon"}}, backend) < 0);
    CHECK(agent.createBackend(name, {{"path", "model"}, {"deadline_ms", "60000"}}, backend) == NIXL_SUCCESS);
    options.backends = {backend};
    nixl_reg_dlist_t dram(DRAM_SEG);
    dram.addDesc({address(), kBlock, 0, ""});
    CHECK(agent.registerMem(dram) == NIXL_SUCCESS);
  }
  uintptr_t address() { return reinterpret_cast<uintptr_t>(memory.data()); }
  nixl_reg_dlist_t object(const std::string& key) {
    nixl_reg_dlist_t list(OBJ_SEG);
    list.addDesc({0, kBlock, ++last_id, key});
    return list;
  }
  // nullptr if the plugin refuses it.
  nixlXferReqH* prepare(nixl_xfer_op_t operation, const std::string& key, size_t offset = 0) {
    CHECK(agent.registerMem(object(key)) == NIXL_SUCCESS);
    nixl_xfer_dlist_t local(DRAM_SEG), remote(OBJ_SEG);
    local.addDesc({address(), kBlock - offset, 0});
    remote.addDesc({offset, kBlock - offset, last_id});
    nixlXferReqH* request = nullptr;
    return agent.createXferReq(operation, local, remote, name, request) == NIXL_SUCCESS ? request : nullptr;
  }
  nixl_status_t post_and_wait(nixlXferReqH* request) {
    nixl_status_t status = agent.postXferReq(request);
    for (; status == NIXL_IN_PROG; status = agent.getXferStatus(request)) std::this_thread::sleep_for(1ms);
    return status;
  }
  nixl_status_t transfer(nixl_xfer_op_t operation, const std::string& key, size_t offset = 0) {
    nixlXferReqH* request = prepare(operation, key, offset);
    const nixl_status_t status = post_and_wait(request);
    CHECK(agent.releaseXferReq(request) == NIXL_SUCCESS);
    return status;
  }
  bool has(const std::string& key) {
    std::vector<nixl_query_resp_t> answers;
    CHECK(agent.queryMem(object(key), answers, &options) == NIXL_SUCCESS);
    return answers.at(0).has_value();
  }

  std::string name, memory = std::string(kBlock, '-');
  nixlAgent agent;
  nixl_opt_args_t options;
  uint64_t last_id = 0;
};

void reposting_works(Host& writer, Host& reader) {
  CHECK(!reader.has("a") && reader.transfer(NIXL_READ, "a") == NIXL_ERR_NOT_FOUND);
  nixlXferReqH *write = writer.prepare(NIXL_WRITE, "a"), *read = reader.prepare(NIXL_READ, "a");
  for (const size_t period : {251, 241}) {
    for (size_t i = 0; i < kBlock; ++i) writer.memory[i] = static_cast<char>(i % period);
    CHECK(writer.post_and_wait(write) == NIXL_SUCCESS && reader.has("a"));
    CHECK(reader.post_and_wait(read) == NIXL_SUCCESS && reader.memory == writer.memory);
  }
  CHECK(writer.agent.releaseXferReq(write) == NIXL_SUCCESS &&
        reader.agent.releaseXferReq(read) == NIXL_SUCCESS);
  CHECK(reader.transfer(NIXL_READ, "a", 999'999) == NIXL_SUCCESS &&
        reader.memory.starts_with(writer.memory.substr(999'999)));
  CHECK(writer.prepare(NIXL_WRITE, "a", 1) == nullptr);
}

void a_released_read_leaves_the_buffer_alone(pid_t server) {
  std::string memory;
  {
    Host reader("CLAUDEFS");
    nixlXferReqH* read = reader.prepare(NIXL_READ, "a");
    CHECK(kill(server, SIGSTOP) == 0);
    const auto began = std::chrono::steady_clock::now();
    CHECK(reader.agent.postXferReq(read) == NIXL_IN_PROG);
    CHECK(reader.agent.postXferReq(read) == NIXL_ERR_REPOST_ACTIVE);
    CHECK(reader.agent.releaseXferReq(read) == NIXL_SUCCESS);
    CHECK(std::chrono::steady_clock::now() - began < 30s);  // it has not waited for the deadline
    CHECK(kill(server, SIGCONT) == 0);
    memory = std::move(reader.memory);  // the same block; the agent's end waits for the read
  }
  CHECK(memory == std::string(kBlock, '-'));
}

void a_full_cluster_is_an_error(Host& writer, Host& reader) {
  int stored = 0;
  while (writer.transfer(NIXL_WRITE, std::to_string(stored)) == NIXL_SUCCESS) CHECK(++stored < 200);
  CHECK(stored > 0 && !reader.has(std::to_string(stored)));
  CHECK(reader.transfer(NIXL_READ, std::to_string(stored - 1)) == NIXL_SUCCESS &&
        reader.memory == writer.memory);
}

}  // namespace

int main(int argc, char** argv) {
  CHECK(argc == 2 && std::atoi(argv[1]) > 1);  // the process id of the only server
  Host writer("CLAUDEFS"), reader("OBJ");
  reposting_works(writer, reader);
  a_released_read_leaves_the_buffer_alone(std::atoi(argv[1]));
  a_full_cluster_is_an_error(writer, reader);
}
