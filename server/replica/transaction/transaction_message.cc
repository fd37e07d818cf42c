#include "server/replica/transaction/transaction_message.h"

namespace kv739::server {
namespace {

constexpr uint8_t kTransactionMessageFormat = 1;

auto& SecondFlagOf(auto& request) {
  return request.mode == PartRequest::Mode::kPrepare ? request.after_conflict
                                                     : request.joins_hashes;
}

struct ItemWriter {
  std::string* out;

  void operator()(const PartRequest& request) const {
    kv::AppendPrepare(request.prepare, out);
    out->push_back(static_cast<char>(request.mode));
    const bool joins =
        request.mode == PartRequest::Mode::kPrepare && request.joins_hashes;
    out->push_back(static_cast<char>((request.holds_intents ? 1 : 0) |
                                     (request.only_removes ? 2 : 0) |
                                     (joins ? 4 : 0)));
    out->push_back(SecondFlagOf(request) ? 1 : 0);
    kv::AppendVarint(out, request.waited_ms);
    kv::AppendVarint(out, request.timeout_ms);
  }
  void operator()(const PartReply& reply) const {
    kv::AppendTransactionId(reply.id, out);
    out->push_back(static_cast<char>(reply.status));
    kv::AppendVarint(out, reply.prepared.value());
    kv::AppendVarint(out, reply.digest);
    kv::AppendBytes(out, reply.detail);
  }
  void operator()(const kv::Finish& finish) const {
    kv::AppendFinish(finish, out);
  }
  void operator()(const Finished& finished) const {
    kv::AppendTransactionId(finished.id, out);
  }
  void operator()(const Inquiry& inquiry) const {
    kv::AppendTransactionId(inquiry.id, out);
    kv::AppendVarint(out, inquiry.prepared.value());
  }
  void operator()(const LeaderHint& hint) const {
    kv::AppendFixed64(out, hint.leader.value());
  }
};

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

struct ItemReader {
  kv::Reader* in;

  bool operator()(PartRequest& request) const {
    uint8_t flags = 0;
    const bool good =
        kv::ReadPrepare(in, &request.prepare) &&
        IsValidPart(&request.prepare.part) &&
        in->Enum(PartRequest::Mode::kPeekThenRead, &request.mode) &&
        in->Byte(&flags) && flags < 8;
    request.holds_intents = (flags & 1) != 0;
    request.only_removes = (flags & 2) != 0;
    request.joins_hashes = (flags & 4) != 0;
    return good && in->Bool(&SecondFlagOf(request)) &&
           in->Varint(&request.waited_ms) && in->Varint(&request.timeout_ms);
  }
  bool operator()(PartReply& reply) const {
    return kv::ReadTransactionId(in, &reply.id) &&
           in->Enum(PartReply::Status::kPeeked, &reply.status) &&
           in->Varint(&reply.prepared) && in->Varint(&reply.digest) &&
           in->Bytes(&reply.detail);
  }
  bool operator()(kv::Finish& finish) const {
    return kv::ReadFinish(in, &finish);
  }
  bool operator()(Finished& finished) const {
    return kv::ReadTransactionId(in, &finished.id);
  }
  bool operator()(Inquiry& inquiry) const {
    return kv::ReadTransactionId(in, &inquiry.id) &&
           in->Varint(&inquiry.prepared);
  }
  bool operator()(LeaderHint& hint) const { return in->Fixed64(&hint.leader); }
};

}  // namespace

std::string TransactionMessageHead(raft::GroupId from, raft::GroupId to) {
  std::string out = {static_cast<char>(kTransactionMessageFormat), 0};
  kv::AppendFixed64(&out, to.value());
  kv::AppendVarint(&out, from.value());
  return out;
}

void AppendTransactionItem(const TransactionItem& item, std::string* out) {
  out->push_back(static_cast<char>(item.index()));
  std::visit(ItemWriter{out}, item);
}

std::optional<TransactionMessage> DecodeTransactionMessage(
    absl::string_view bytes) {
  kv::Reader in(bytes);
  TransactionMessage message;
  uint8_t format = 0;
  uint8_t unused = 0;
  raft::GroupId to;
  if (!in.Byte(&format) || format != kTransactionMessageFormat ||
      !in.Byte(&unused) || !in.Fixed64(&to) || !in.Varint(&message.from)) {
    return std::nullopt;
  }
  while (!in.done()) {
    TransactionItem& item = message.items.emplace_back();
    if (!in.Alternative(&item) || !std::visit(ItemReader{&in}, item)) {
      return std::nullopt;
    }
  }
  return message;
}

}  // namespace kv739::server
