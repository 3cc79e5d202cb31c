// Goal: who has a Kerberos ticket is known by it, call by call, and nobody can change, read or repeat its
// calls. Method: a client of our own, and a Kerberos whose tickets are names and whose keys are numbers.
#include <gtest/gtest.h>

#include <random>
#include <set>

#include "access/nfs/detail/gss_calls.h"
#include "sim/run.h"

namespace claudefs::access::nfs {
namespace gss_test {

using detail::Denial;
using detail::GssService;
using detail::GssStep;
using runtime::Task;
using namespace std::chrono_literals;

// Signs with a sum, and seals by turning bits behind such a sum.
class FakeSession final : public runtime::KerberosSession {
 public:
  Result<Buffer> sign(ByteSpan message) override {
    u32 sum = 17;
    for (const std::byte byte : message) sum = sum * 31 + static_cast<u8>(byte);
    XdrWriter out;
    out.number(sum);
    return std::move(out).finish().front();
  }
  bool is_signed(ByteSpan message, ByteSpan signature) override {
    return as_text(sign(message)->span()) == as_text(signature);
  }
  Result<Buffer> seal(ByteSpan plain) override {
    std::string out = std::string(sign(plain)->text()) + std::string(as_text(plain));
    for (char& letter : out) letter = static_cast<char>(letter ^ 0x55);
    return Buffer::adopt(std::move(out));
  }
  Result<Buffer> open(ByteSpan sealed) override {
    std::string out(as_text(sealed));
    for (char& letter : out) letter = static_cast<char>(letter ^ 0x55);
    const Buffer all = Buffer::adopt(std::move(out));
    if (all.size() < 4 || !is_signed(all.slice(4), all.slice(0, 4))) return fail(Errc::corrupt);
    return all.slice(4);
  }
};

class FakeKerberos final : public runtime::Kerberos {
 public:
  Result<void> check() const override { return {}; }
  runtime::KerberosAnswer accept(ByteSpan token) const override {
    runtime::KerberosAnswer out;
    const std::string name(as_text(token));
    if (name.empty()) {
      out.major = 13 << 16;
      out.error = "no ticket";
      return out;
    }
    out.session = std::make_unique<FakeSession>();
    out.principal = name + "@TEST";
    out.user = name;
    out.lifetime = 1h;
    out.token = Buffer::copy_of("welcome");
    return out;
  }
  Result<std::optional<runtime::SystemUser>> find_user(const std::string& name) const override {
    ++asked;
    if (!directory_answers) return fail(Errc::unavailable);
    if (name != "ann") return std::nullopt;
    return runtime::SystemUser{1000, 100, groups};
  }
  Result<std::optional<u32>> find_group(const std::string&) const override { return std::nullopt; }
  mutable int asked = 0;
  bool directory_answers = true;
  std::vector<u32> groups = {100, 27};
};

struct Sent {
  GssStep step = GssStep::data;
  u32 sequence = 0;
  GssService service = GssService::none;
  Buffer context;
};

// A call as the standard writes it.
Buffer call_of(const Sent& sent, const Buffer& arguments, u32 procedure) {
  XdrWriter credentials;
  for (const u32 word : {1u, static_cast<u32>(sent.step), sent.sequence, static_cast<u32>(sent.service)})
    credentials.number(word);
  credentials.put(sent.context);
  XdrWriter head;
  for (const u32 word : {7u, 0u, 2u, 100'003u, 3u, procedure, 6u}) head.number(word);
  head.put(Buffer::join(std::move(credentials).finish()));
  const Buffer text = Buffer::join(std::move(head).finish());
  XdrWriter out;
  out.raw(text);
  out.number(sent.step == GssStep::begin ? 0 : 6);
  out.put(sent.step == GssStep::begin ? Buffer() : *FakeSession().sign(text));
  out.raw(arguments);
  return Buffer::join(std::move(out).finish());
}

Buffer secured(GssService service, u32 sequence, std::string_view arguments) {
  XdrWriter content;
  content.number(sequence);
  content.raw(as_bytes(arguments));
  const Buffer plain = Buffer::join(std::move(content).finish());
  XdrWriter out;
  if (service == GssService::none) return Buffer::copy_of(arguments);
  out.put(service == GssService::integrity ? plain : *FakeSession().seal(plain));
  if (service == GssService::integrity) out.put(*FakeSession().sign(plain));
  return Buffer::join(std::move(out).finish());
}

class Gss : public ::testing::Test {
 public:
  // Sends a record and returns what comes back: empty, if nothing does.
  Buffer send(const Buffer& record) {
    auto message = detail::read_call(record);
    if (auto* refusal = std::get_if<detail::Refusal>(&message)) return Buffer::join(refusal->reply);
    auto* call = std::get_if<detail::GssCall>(&message);
    if (call == nullptr) return {};
    const auto ask = [this](Call one) {
      seen = one;
      return echo(std::move(one));
    };
    return Buffer::join(sim::run(world, node, calls.answer(std::move(*call), ask)).value());
  }
  static Task<Answer> echo(Call call) {
    Answer out;
    out.body.push_back(call.arguments);
    co_return out;
  }
  Buffer begin(std::string_view name) {
    XdrWriter token;
    token.put(Buffer::copy_of(name));
    const Buffer reply =
        send(call_of({GssStep::begin, 0, {}, {}}, Buffer::join(std::move(token).finish()), 0));
    XdrReader in(reply.slice(12));
    in.number();  // the verifier
    in.opaque(in.number());
    EXPECT_EQ(in.number(), 0u) << "accepted";
    return in.opaque(in.number());
  }
  Buffer call(const Buffer& context, u32 sequence, GssService service, std::string_view text = "text") {
    return send(call_of({GssStep::data, sequence, service, context}, secured(service, sequence, text), 1));
  }

  sim::World world{1};
  sim::Node& node = world.add_node("gateway");
  FakeKerberos kerberos;
  detail::GssCalls calls{node, kerberos, 3};
  Call seen;
};

std::optional<Denial> denial_in(const Buffer& reply) {
  XdrReader in(reply);
  std::array<u32, 5> words{};
  for (u32& word : words) word = in.number();
  if (!in.ok() || words[2] != 1 || words[3] != 1) return std::nullopt;
  return static_cast<Denial>(words[4]);
}
// What an accepted reply carries, after its verifier was compared.
std::optional<Buffer> result_in(const Buffer& reply, u32 sequence) {
  XdrWriter number;
  number.number(sequence);
  XdrReader in(reply.slice(12));
  if (in.number() != 6) return std::nullopt;
  if (in.opaque(in.number()) != *FakeSession().sign(Buffer::join(std::move(number).finish())))
    return std::nullopt;
  if (in.number() != 0) return std::nullopt;
  return in.rest();
}

TEST_F(Gss, a_ticket_says_who_calls) {
  const Buffer ann = begin("ann");
  for (const auto& [service, by] : {std::pair(GssService::none, meta::Security::krb5),
                                    std::pair(GssService::integrity, meta::Security::krb5i),
                                    std::pair(GssService::privacy, meta::Security::krb5p)}) {
    const u32 sequence = static_cast<u32>(service);
    const Buffer reply = call(ann, sequence, service);
    EXPECT_EQ(seen.arguments.text(), "text");
    EXPECT_TRUE(seen.who.known);
    EXPECT_EQ(seen.who.uid, 1000u);
    EXPECT_EQ(seen.who.gid, 100u);
    EXPECT_EQ(seen.who.groups, (std::vector<u32>{100, 27}));
    EXPECT_EQ(seen.who.by, by);
    EXPECT_EQ(result_in(reply, sequence), secured(service, sequence, "text"));
  }
  const Buffer stranger = begin("stranger");
  call(stranger, 1, GssService::none);
  EXPECT_FALSE(seen.who.known);
}

TEST_F(Gss, nobody_without_a_ticket_gets_in) {
  EXPECT_TRUE(begin("").empty());
  EXPECT_EQ(denial_in(call(Buffer::copy_of("12345678"), 1, GssService::none)), Denial::no_context);
  EXPECT_EQ(denial_in(call({}, 1, GssService::none)), Denial::no_context);
}

TEST_F(Gss, a_call_is_taken_once_and_unchanged) {
  const Buffer ann = begin("ann");
  EXPECT_FALSE(call(ann, 5, GssService::integrity).empty());
  EXPECT_TRUE(call(ann, 5, GssService::integrity).empty());
  EXPECT_FALSE(call(ann, 4, GssService::integrity).empty());
  for (const GssService service : {GssService::integrity, GssService::privacy}) {
    const u32 sequence = 10 + static_cast<u32>(service);
    const Buffer other = secured(service, sequence + 50, "text");  // arguments of another call
    const Buffer reply = send(call_of({GssStep::data, sequence, service, ann}, other, 1));
    EXPECT_EQ(XdrReader(reply.slice(reply.size() - 4)).number(), static_cast<u32>(Accepted::bad_arguments));
  }
  Buffer changed = call_of({GssStep::data, 20, GssService::none, ann}, {}, 1);
  changed.data()[23] ^= std::byte{1};  // the procedure
  EXPECT_EQ(denial_in(send(changed)), Denial::no_context);
  EXPECT_EQ(denial_in(call(ann, 0x80000000, GssService::none)), Denial::bad_context);
}

TEST_F(Gss, contexts_end) {
  const Buffer first = begin("ann"), second = begin("ann");
  EXPECT_FALSE(denial_in(send(call_of({GssStep::end, 1, GssService::none, first}, {}, 0))));
  EXPECT_EQ(denial_in(call(first, 2, GssService::none)), Denial::no_context);
  const Buffer third = begin("ann"), fourth = begin("ann");
  EXPECT_FALSE(denial_in(call(second, 1, GssService::none)));
  begin("ann");  // three are the most here
  EXPECT_EQ(denial_in(call(third, 1, GssService::none)), Denial::no_context);
  EXPECT_FALSE(denial_in(call(second, 2, GssService::none)));
  EXPECT_FALSE(denial_in(call(fourth, 1, GssService::none)));
  world.run_until([] { return false; }, 61min);
  EXPECT_EQ(denial_in(call(second, 3, GssService::none)), Denial::no_context) << "the ticket has ended";
}

TEST_F(Gss, new_groups_count_after_minutes) {
  const Buffer ann = begin("ann");
  call(ann, 1, GssService::none);
  EXPECT_EQ(kerberos.asked, 1);
  kerberos.groups = {5};
  world.run_until([] { return false; }, 6min);
  kerberos.directory_answers = false;
  call(ann, 2, GssService::none);
  EXPECT_EQ(seen.who.groups, (std::vector<u32>{100, 27})) << "as known before";
  kerberos.directory_answers = true;
  world.run_until([] { return false; }, 1min);
  call(ann, 3, GssService::none);
  EXPECT_EQ(seen.who.groups, (std::vector<u32>{5}));
}

TEST(GssWindow, takes_each_number_once) {
  std::mt19937_64 random(3);
  for (int round = 0; round < 200; ++round) {
    detail::GssWindow window;
    std::set<u32> taken;
    u32 highest = 0, middle = static_cast<u32>(random() % 1000);
    for (int i = 0; i < 500; ++i) {
      if (random() % 50 == 0) middle += static_cast<u32>(random() % 700);
      const u32 number = middle++ + static_cast<u32>(random() % 300);
      highest = std::max(highest, number);
      const bool is_new = highest - number < detail::GssWindow::kSize && taken.insert(number).second;
      ASSERT_EQ(window.take(number), is_new) << round << " " << i << ": " << number;
    }
  }
}

TEST_F(Gss, random_changes_never_reach_a_program) {
  std::mt19937_64 random(2);
  const Buffer ann = begin("ann");
  for (u32 i = 1; i < 5000; ++i) {
    const GssService service = static_cast<GssService>(2 + i % 2);
    const Buffer good = call_of({GssStep::data, i, service, ann}, secured(service, i, "text"), 1);
    Buffer bad = Buffer::copy_of(good.span());
    bad.data()[random() % bad.size()] ^= static_cast<std::byte>(1 + random() % 255);
    seen = {};
    send(bad.slice(0, random() % 4 == 0 ? random() % bad.size() : bad.size()));
    EXPECT_TRUE(seen.arguments.empty() || seen.arguments.text() == "text")
        << "a change has come through in call " << i;
  }
}

}  // namespace gss_test
}  // namespace claudefs::access::nfs
