#include "server/replica/transaction/transaction_message.h"

#include "kv/base/layout.h"

namespace kv739::server {
namespace {

constexpr uint8_t kTransactionMessageFormat = 1;

auto& SecondFlagOf(auto& request) {
  return request.mode == PartRequest::Mode::kPrepare ? request.after_conflict
                                                     : request.joins_hashes;
}

// Unlike a client, the home group may combine keep_ttl with a time to live: the
// default of a namespace.
bool IsValidPart(kv::Transaction* part) {
  std::vector<kv::Options*> combined;
  for (std::vector<kv::Step>& steps : part->branches) {
    for (kv::Step& step : steps) {
      if (step.options.Has(kv::Option::kKeepTtl) &&
          step.options.Has(kv::Option::kTtl)) {
        step.options.Clear(kv::Option::kKeepTtl);
        combined.push_back(&step.options);
      }
    }
  }
  const bool valid = kv::ValidateTransaction(*part, {.extended = true}).ok();
  for (kv::Options* options : combined) options->Set(kv::Option::kKeepTtl);
  return valid;
}

bool ReadValidPrepare(kv::Reader* in, kv::Prepare* out) {
  return kv::ReadPrepare(in, out) && IsValidPart(&out->part);
}

constexpr auto kPartRequestLayout = [](auto& r) {
  return [&r](auto io) {
    bool joins = r.mode == PartRequest::Mode::kPrepare && r.joins_hashes;
    return io(kv::Custom(r.prepare, kv::AppendPrepare, ReadValidPrepare),
              kv::AtMost(r.mode, PartRequest::Mode::kPeekThenRead),
              kv::Flags(r.holds_intents, r.only_removes, joins)) &&
           io.Set(r.joins_hashes, joins) &&
           io(SecondFlagOf(r), r.waited_ms, r.timeout_ms);
  };
};

constexpr auto kItemLayout = [](auto& item) {
  using kv::Case, kv::Seq;
  // clang-format off
  return kv::OneOf(item,
    Case<PartRequest>(0, kPartRequestLayout),
    Case<PartReply>(1, [](auto& r) {
      return Seq(r.id, kv::AtMost(r.status, PartReply::Status::kPeeked), r.prepared, r.digest,
                 r.detail); }),
    Case<kv::Finish>(2, [](auto& f) { return kv::Custom(f, kv::AppendFinish, kv::ReadFinish); }),
    Case<Finished>(3, [](auto& f) { return Seq(f.id); }),
    Case<DecisionInquiry>(4, [](auto& i) { return Seq(i.id, i.prepared); }),
    Case<LeaderHint>(5, [](auto& h) { return kv::Fixed(h.leader); }));
  // clang-format on
};

// The receiver has used `to` already, and the second byte means nothing.
auto HeadLayout(auto& unused, auto& to, auto& from) {
  return kv::Seq(kv::Constant(kTransactionMessageFormat), kv::Byte(unused),
                 kv::Fixed(to), from);
}

}  // namespace

std::string TransactionMessageHead(raft::GroupId from, raft::GroupId to) {
  std::string out;
  const uint8_t unused = 0;
  kv::Append(&out, HeadLayout(unused, to, from));
  return out;
}

void AppendTransactionItem(const TransactionItem& item, std::string* out) {
  kv::Append(out, kItemLayout(item));
}

std::optional<TransactionMessage> DecodeTransactionMessage(
    absl::string_view bytes) {
  uint8_t unused = 0;
  raft::GroupId to;
  return kv::Decode<TransactionMessage>(bytes, [&](auto& message) {
    return kv::Seq(HeadLayout(unused, to, message.from),
                   kv::UntilEnd(message.items, kItemLayout));
  });
}

}  // namespace kv739::server
