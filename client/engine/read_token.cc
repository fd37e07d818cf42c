#include "client/engine/read_token.h"

#include <xxhash.h>

#include <algorithm>
#include <map>
#include <optional>
#include <tuple>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/strip.h"
#include "kv/base/fields.h"
#include "kv/request/request_keys.h"

namespace kv739::client {
namespace {

constexpr absl::string_view kReadTokenStart = "s1.";

struct ExportedToken {
  kv::SlotFunction function = kv::SlotFunction::kHash;
  std::map<kv::Slot, kv::Version> versions;

  static auto Fields(auto& self) {
    return std::tie(self.function, self.versions);
  }
};

std::string WithChecksum(std::string bytes) {
  kv::AppendFixed64(&bytes, XXH3_64bits(bytes.data(), bytes.size()));
  return bytes;
}

std::optional<ExportedToken> DecodeReadToken(absl::string_view text) {
  std::string bytes;
  text = absl::StripAsciiWhitespace(text);
  if (!absl::ConsumePrefix(&text, kReadTokenStart) ||
      !absl::WebSafeBase64Unescape(text, &bytes) ||
      bytes.size() < sizeof(uint64_t)) {
    return std::nullopt;
  }
  const std::string body = bytes.substr(0, bytes.size() - sizeof(uint64_t));
  if (WithChecksum(body) != bytes) return std::nullopt;
  std::optional<ExportedToken> token = kv::DecodeFields<ExportedToken>(body);
  if (token && !token->versions.empty() &&
      token->versions.rbegin()->first >= kv::kSlotCount) {
    token.reset();
  }
  return token;
}

}  // namespace

ReadToken::Floor ReadToken::FloorOf(kv::SlotFunction function,
                                    kv::Slot slot) const {
  if (entries_.empty()) return {};
  if (function != function_) return {kv::kLeaderVersion};
  const Entry& entry = entries_[slot];
  return {entry.marked == entry.cleared ? entry.version : kv::kLeaderVersion,
          entry.marked};
}

ReadToken::Entry& ReadToken::EntryOf(kv::SlotFunction function, kv::Slot slot) {
  // What is known under another function could be about any slot.
  if (std::exchange(function_, function) != function) {
    for (Entry& entry : entries_) entry = {0, entry.marked + 1, entry.marked};
  }
  if (entries_.empty()) entries_.resize(kv::kSlotCount);
  return entries_[slot];
}

void ReadToken::Observe(const kv::Request& request, const kv::Result& result,
                        kv::SlotFunction function, kv::Slot slot, Mark mark) {
  const bool shows_state = result.ok() || result.code == kv::Code::kUnknown ||
                           result.code == kv::Code::kValueTooLarge ||
                           kv::Describe(result.code).rejection != nullptr;
  if (!shows_state || (request.stale && !request.at_least)) return;
  if (request.IsTransaction()) {
    kv::ForEachKey(request, [&](absl::string_view key, Role, const kv::Step*) {
      ++EntryOf(function, kv::SlotOf(function, key)).marked;
    });
  }
  if (!request.HasKey()) return;
  Entry& entry = EntryOf(function, slot);
  entry.version = std::max({entry.version, result.version, result.read_floor});
  if (request.at_least) {
    if (result.ok() && request.at_least == kv::kLeaderVersion &&
        mark == entry.marked) {
      entry.cleared = mark;
    }
  } else if (result.version == 0 || request.row().keeps_version) {
    ++entry.marked;
  }
}

std::string ReadToken::Export() const {
  ExportedToken token{function_};
  for (size_t n = 0; n < entries_.size(); ++n) {
    const auto slot = static_cast<kv::Slot>(n);
    const kv::Version version = FloorOf(function_, slot).at_least;
    if (version != 0) token.versions.emplace(slot, version);
  }
  return std::string(kReadTokenStart) +
         absl::WebSafeBase64Escape(WithChecksum(kv::EncodeFields(token)));
}

absl::Status ReadToken::Import(absl::string_view text) {
  const std::optional<ExportedToken> token = DecodeReadToken(text);
  if (!token) {
    return absl::InvalidArgumentError(
        "the session token is malformed or truncated; pass the whole text that "
        "a client has exported");
  }
  imported_ = true;
  for (const auto& [slot, version] : token->versions) {
    Entry& entry = EntryOf(token->function, slot);
    if (version == kv::kLeaderVersion) {
      ++entry.marked;
    } else {
      entry.version = std::max(entry.version, version);
    }
  }
  return absl::OkStatus();
}

}  // namespace kv739::client
