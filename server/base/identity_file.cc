#include "server/base/identity_file.h"

#include <xxhash.h>

#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"

namespace kv739::server {
namespace {

constexpr absl::string_view kIdentityTitle = "kv739 data directory, format ";
constexpr absl::string_view kPeersTitle = "kv739 peers, format ";
constexpr absl::string_view kLostLogTitle = "kv739 lost log, format ";
constexpr absl::string_view kFormat = "1";
constexpr absl::string_view kLevelFormat = "2";
constexpr absl::string_view kMixedLine = "plaintext may remain";
constexpr absl::string_view kEncryptedLine = "plaintext none";

std::string WithChecksum(std::string text) {
  const uint64_t sum = XXH3_64bits(text.data(), text.size());
  absl::StrAppend(&text, "checksum ", FormatId(sum), "\n");
  return text;
}

absl::Status Damaged(absl::string_view path, absl::string_view what) {
  return absl::DataLossError(absl::StrCat(
      path, " is corrupt (", what,
      "). Restore only this file from a copy, or remove this server "
      "from its groups and add it again with an empty data directory"));
}

// False for anything but 16 lowercase hexadecimal digits.
bool ParseId(absl::string_view text, uint64_t* id) {
  return absl::SimpleHexAtoi(text, id) && FormatId(*id) == text;
}

// The lines between the title and the checksum, once both have been checked.
// `has_level` null: there is no format 2 of it.
absl::StatusOr<std::vector<absl::string_view>> CheckedLines(
    absl::string_view text, absl::string_view title, absl::string_view path,
    bool* has_level = nullptr) {
  if (text.empty()) return Damaged(path, "it is empty");
  // "checksum ", 16 digits, newline.
  constexpr size_t kChecksumLine = 9 + 16 + 1;
  const size_t body =
      text.size() < kChecksumLine ? 0 : text.size() - kChecksumLine;
  if (WithChecksum(std::string(text.substr(0, body))) != text) {
    return Damaged(path, "its checksum does not match");
  }
  std::vector<absl::string_view> lines =
      absl::StrSplit(text.substr(0, body), '\n');
  absl::string_view first = lines.front();
  if (!absl::ConsumePrefix(&first, title)) {
    return Damaged(path, "it has the wrong header");
  }
  if (has_level != nullptr) *has_level = first == kLevelFormat;
  if (first != kFormat && (has_level == nullptr || !*has_level)) {
    return absl::FailedPreconditionError(absl::StrCat(
        path, " has format ", first, "; this version of kv739d reads format ",
        kFormat, has_level == nullptr ? "" : " and 2"));
  }
  if (lines.size() < 2 || !lines.back().empty()) {
    return Damaged(path, "a line is truncated");
  }
  lines.pop_back();
  lines.erase(lines.begin());
  return lines;
}

}  // namespace

std::string FormatId(uint64_t id) {
  return absl::StrCat(absl::Hex(id, absl::kZeroPad16));
}

std::string FormatIdentity(const Identity& identity) {
  const bool keyed = identity.stored_as != StoredAs::kPlaintext;
  std::string text = absl::StrCat(
      kIdentityTitle, keyed ? kLevelFormat : kFormat, "\ncluster ",
      FormatId(identity.cluster_id), "\nnode ", FormatId(identity.node.value()),
      "\naddress ", identity.address, "\nincarnation ",
      FormatId(identity.incarnation), "\n");
  if (keyed) {
    absl::StrAppend(
        &text,
        identity.stored_as == StoredAs::kMixed ? kMixedLine : kEncryptedLine,
        "\n");
  }
  return WithChecksum(std::move(text));
}

std::string FormatPeers(const PeerIncarnations& peers, uint32_t level) {
  std::string text = level == 0 ? absl::StrCat(kPeersTitle, kFormat, "\n")
                                : absl::StrCat(kPeersTitle, kLevelFormat,
                                               "\nlevel ", level, "\n");
  for (const auto& [node, incarnation] : peers) {
    absl::StrAppend(&text, "peer ", FormatId(node.value()), " incarnation ",
                    FormatId(incarnation), "\n");
  }
  return WithChecksum(std::move(text));
}

std::string FormatLostLogs(const LostLogs& logs) {
  std::string text = absl::StrCat(kLostLogTitle, kFormat, "\n");
  for (const auto& [group, log] : logs) {
    absl::StrAppend(&text, "group ", FormatId(group.value()), " term ",
                    FormatId(log.hard_state.term.value()), " vote ",
                    FormatId(log.hard_state.vote.value()), " end ",
                    FormatId(log.end.term.value()), " ",
                    FormatId(log.end.index.value()), "\n");
  }
  return WithChecksum(std::move(text));
}

absl::StatusOr<Identity> ParseIdentity(absl::string_view text,
                                       absl::string_view path) {
  bool keyed = false;
  auto lines = CheckedLines(text, kIdentityTitle, path, &keyed);
  if (!lines.ok()) return lines.status();
  Identity identity;
  if (keyed) {
    const absl::string_view last = lines->empty() ? "" : lines->back();
    if (last != kMixedLine && last != kEncryptedLine) {
      return Damaged(path, "a line is malformed");
    }
    identity.stored_as =
        last == kMixedLine ? StoredAs::kMixed : StoredAs::kEncrypted;
    lines->pop_back();
  }
  uint64_t node = 0;
  absl::string_view cluster_text, node_text, address, incarnation_text;
  const auto take = [&](size_t line, absl::string_view name,
                        absl::string_view* value) {
    if (line >= lines->size()) return false;
    *value = (*lines)[line];
    return absl::ConsumePrefix(value, name);
  };
  if (!take(0, "cluster ", &cluster_text) || !take(1, "node ", &node_text) ||
      !take(2, "address ", &address) ||
      !take(3, "incarnation ", &incarnation_text) || lines->size() != 4 ||
      !ParseId(cluster_text, &identity.cluster_id) ||
      !ParseId(node_text, &node) ||
      !ParseId(incarnation_text, &identity.incarnation) ||
      identity.incarnation == 0) {
    return Damaged(path, "a line is malformed");
  }
  identity.node = raft::NodeId(node);
  identity.address = std::string(address);
  return identity;
}

absl::StatusOr<PeerIncarnations> ParsePeers(absl::string_view text,
                                            absl::string_view path,
                                            uint32_t* level) {
  bool has_level = false;
  auto lines = CheckedLines(text, kPeersTitle, path, &has_level);
  if (!lines.ok()) return lines.status();
  uint32_t known = 0;
  if (has_level) {
    absl::string_view number = lines->empty() ? "" : lines->front();
    if (!absl::ConsumePrefix(&number, "level ") ||
        !absl::SimpleAtoi(number, &known) || known == 0) {
      return Damaged(path, "a line is malformed");
    }
    lines->erase(lines->begin());
  }
  if (level != nullptr) *level = known;
  PeerIncarnations peers;
  for (const absl::string_view line : *lines) {
    const std::vector<absl::string_view> words = absl::StrSplit(line, ' ');
    uint64_t node = 0;
    uint64_t incarnation = 0;
    if (words.size() != 4 || words[0] != "peer" || !ParseId(words[1], &node) ||
        words[2] != "incarnation" || !ParseId(words[3], &incarnation) ||
        !peers.emplace(raft::NodeId(node), incarnation).second) {
      return Damaged(path, "a line is malformed");
    }
  }
  return peers;
}

absl::StatusOr<LostLogs> ParseLostLogs(absl::string_view text,
                                       absl::string_view path) {
  const auto lines = CheckedLines(text, kLostLogTitle, path);
  if (!lines.ok()) return lines.status();
  LostLogs logs;
  for (const absl::string_view line : *lines) {
    const std::vector<absl::string_view> words = absl::StrSplit(line, ' ');
    uint64_t group = 0;
    uint64_t term = 0;
    uint64_t vote = 0;
    uint64_t end_term = 0;
    uint64_t end_index = 0;
    if (words.size() != 9 || words[0] != "group" || words[2] != "term" ||
        words[4] != "vote" || words[6] != "end" || !ParseId(words[1], &group) ||
        !ParseId(words[3], &term) || !ParseId(words[5], &vote) ||
        !ParseId(words[7], &end_term) || !ParseId(words[8], &end_index)) {
      return Damaged(path, "a line is malformed");
    }
    LostLog log;
    log.hard_state.term = raft::Term(term);
    log.hard_state.vote = raft::NodeId(vote);
    log.end = {raft::Term(end_term), raft::Index(end_index)};
    if (!logs.emplace(raft::GroupId(group), log).second) {
      return Damaged(path, "a line is malformed");
    }
  }
  return logs;
}

}  // namespace kv739::server
