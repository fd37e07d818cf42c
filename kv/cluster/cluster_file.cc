#include "kv/cluster/cluster_file.h"

#include <arpa/inet.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <fstream>
#include <map>
#include <sstream>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "kv/base/edit_distance.h"
#include "kv/base/types.h"
#include "kv/cluster/plain_text.h"

namespace kv739::kv {
namespace {

constexpr uint16_t kFirstMetricsPort = 9090;
constexpr uint16_t kFirstHttpPort = 8080;
constexpr size_t kMaxHostBytes = 253;  // RFC 1035, without the last dot
constexpr size_t kMaxLabelBytes = 63;
constexpr size_t kMaxShownBytes = 64;  // of bad input, in an error

std::string Quote(absl::string_view text) {
  const bool cut = text.size() > kMaxShownBytes;
  return absl::StrCat("\"", absl::CHexEscape(text.substr(0, kMaxShownBytes)),
                      cut ? "...\"" : "\"");
}

absl::Status Bad(absl::string_view what) {
  return absl::InvalidArgumentError(what);
}

absl::StatusOr<uint16_t> ParsePort(absl::string_view text) {
  uint32_t port = 0;
  const bool digits =
      !text.empty() && text.size() <= 5 &&
      std::all_of(text.begin(), text.end(), absl::ascii_isdigit);
  if (!digits || !absl::SimpleAtoi(text, &port) || port < 1 || port > 65535) {
    return Bad(absl::StrCat("port ", Quote(text), " is not in 1..65535"));
  }
  return static_cast<uint16_t>(port);
}

// The shortest spelling, so that one address has one name; a zone
// ("fe80::1%eth0") stays as it is.
absl::StatusOr<std::string> ParseIpv6(absl::string_view text) {
  const size_t percent = text.find('%');
  const std::string number(text.substr(0, percent));
  const absl::string_view zone =
      percent == absl::string_view::npos ? "" : text.substr(percent);
  const bool zone_ok =
      zone.empty() ||
      (zone.size() > 1 && zone.size() <= 16 &&
       std::all_of(zone.begin() + 1, zone.end(), [](unsigned char c) {
         return absl::ascii_isalnum(c) || c == '.' || c == '_' || c == '-';
       }));
  in6_addr bits;
  char canonical[INET6_ADDRSTRLEN];
  if (!zone_ok || number.find('\0') != std::string::npos ||
      inet_pton(AF_INET6, number.c_str(), &bits) != 1 ||
      inet_ntop(AF_INET6, &bits, canonical, sizeof canonical) == nullptr) {
    return Bad(absl::StrCat("host ", Quote(text), " is not an IPv6 address"));
  }
  return absl::StrCat(canonical, zone);
}

// Lower case, because names of hosts do not differ by case.
absl::StatusOr<std::string> ParseHost(absl::string_view text) {
  const std::string host = absl::AsciiStrToLower(text);
  if (host.empty()) return Bad("host is missing");
  if (host.size() > kMaxHostBytes) {
    return Bad(absl::StrCat("host of ", host.size(), " bytes; the limit is ",
                            kMaxHostBytes));
  }
  bool numeric = true;
  for (absl::string_view label : absl::StrSplit(host, '.')) {
    const bool characters =
        std::all_of(label.begin(), label.end(), [](unsigned char c) {
          return absl::ascii_isalnum(c) || c == '-' || c == '_';
        });
    if (label.empty() || label.size() > kMaxLabelBytes || !characters ||
        label.front() == '-' || label.back() == '-') {
      return Bad(absl::StrCat("host ", Quote(text),
                              " is not a host name or an IPv4 address"));
    }
    numeric =
        numeric && std::all_of(label.begin(), label.end(), absl::ascii_isdigit);
  }
  in_addr bits;
  if (numeric && inet_pton(AF_INET, host.c_str(), &bits) != 1) {
    return Bad(absl::StrCat("host ", Quote(text), " is not an IPv4 address"));
  }
  return host;
}

constexpr absl::string_view kGroupsPerFive = "groups_per_five";
constexpr absl::string_view kKeepSpares = "keep_spares";
constexpr absl::string_view kHashTags = "hash_tags";
constexpr absl::string_view kGroupSize = "group_size";
constexpr absl::string_view kAttributes[] = {"http", "metrics", "zone"};

absl::string_view NearestAttribute(absl::string_view key) {
  if (key == "port") return "http";  // by its letters it would be "zone"
  if (key == "redis" || EditDistance(key, "resp") <= 1) return "resp";
  return *std::min_element(std::begin(kAttributes), std::end(kAttributes),
                           [key](absl::string_view a, absl::string_view b) {
                             return EditDistance(key, a) < EditDistance(key, b);
                           });
}

// Whether the blanks that `rest` begins with are those of "key = value".
bool SurroundsEquals(absl::string_view word, absl::string_view rest) {
  rest = absl::StripLeadingAsciiWhitespace(rest);
  if (absl::StartsWith(rest, "=")) return word.find_first_of(":=") == word.npos;
  // In "zone= http=80", the value is missing.
  return absl::EndsWith(word, "=") &&
         !absl::StrContains(rest.substr(0, rest.find_first_of(" \t,;")), '=');
}

// One pass over the text; line and column are those of the word at hand.
class Parser {
 public:
  Parser(absl::string_view name, size_t least) : name_(name), least_(least) {}

  absl::StatusOr<ClusterFile> Parse(absl::string_view bytes) {
    if (bytes.size() > kMaxClusterFileBytes) {
      return Bad(absl::StrCat(name_, ": file of ", bytes.size(),
                              " bytes; the limit is ", kMaxClusterFileBytes));
    }
    const std::string text = PlainText(bytes);
    if (text.find('\0') != std::string::npos) {
      return Bad(absl::StrCat(name_,
                              ": found a NUL byte; save the file as UTF-8, or "
                              "as UTF-16 with a byte order mark"));
    }
    for (absl::string_view line : absl::StrSplit(text, '\n')) {
      ++line_;
      absl::Status status = ParseLine(line);
      if (!status.ok()) return status;
    }
    if (file_.servers.size() < least_) {
      column_ = 1;
      const size_t count = file_.servers.size();
      return Error(absl::StrCat(count, count == 1 ? " server" : " servers",
                                "; at least ", least_,
                                least_ == 1 ? " is" : " are", " needed"));
    }
    absl::Status status = GivePorts();
    if (status.ok()) status = CheckGroups();
    if (!status.ok()) return status;
    return std::move(file_);
  }

 private:
  struct Use {
    int line;
    std::string what;
  };

  absl::Status ErrorAt(int line, size_t column, absl::string_view what) const {
    return Bad(absl::StrCat(name_, ":", line, ":", column, ": ", what));
  }
  absl::Status Error(absl::string_view what) const {
    return ErrorAt(line_, column_, what);
  }

  absl::Status ParseLine(absl::string_view line) {
    if (line.size() > kMaxClusterFileLineBytes) {
      column_ = kMaxClusterFileLineBytes + 1;
      return Error(absl::StrCat("line of ", line.size(),
                                " bytes; the limit is ",
                                kMaxClusterFileLineBytes));
    }
    // Quotes mean nothing in this file: they stand around lines, words and
    // values that come out of other programs.
    constexpr absl::string_view kQuotes = "\"'";
    constexpr absl::string_view kBetweenServers = ",;";
    const auto is_in = [](absl::string_view set, char c) {
      return set.find(c) != absl::string_view::npos;
    };
    line = line.substr(0, line.find('#'));
    if (absl::StartsWith(absl::StripLeadingAsciiWhitespace(line), ";")) {
      return absl::OkStatus();  // a comment, as in an INI file
    }
    bool first = true;
    for (size_t at = 0; at < line.size();) {
      if (absl::ascii_isspace(line[at]) || is_in(kQuotes, line[at])) {
        ++at;
        continue;
      }
      if (is_in(kBetweenServers, line[at])) {
        first = true;
        ++at;
        continue;
      }
      column_ = at + 1;
      std::string word;
      for (; at < line.size() && !is_in(kBetweenServers, line[at]); ++at) {
        if (absl::ascii_isspace(line[at])) {
          if (!SurroundsEquals(word, line.substr(at))) break;
          continue;
        }
        if (!is_in(kQuotes, line[at])) word += line[at];
      }
      absl::Status status = ParseWord(word, first);
      if (!status.ok()) return status;
      first = false;
    }
    return absl::OkStatus();
  }

  absl::Status ParseWord(absl::string_view word, bool first) {
    if (first) {
      const size_t at = word.find_first_of("=:");
      of_cluster_ = at != absl::string_view::npos && word[at] == '=';
      return of_cluster_ ? ParseSetting(word) : ParseServer(word);
    }
    if (!of_cluster_) return ParseAttribute(word);
    return Error(absl::StrCat(setting_, " needs a line of its own, found ",
                              Quote(word)));
  }

  // What holds for the whole cluster.
  absl::Status ParseSetting(absl::string_view word) {
    const size_t equals = word.find('=');
    const absl::string_view key = word.substr(0, equals);
    if (key != kKeepSpares && key != kHashTags && key != kGroupsPerFive &&
        key != kGroupSize) {
      return Error(absl::StrCat("expected host:port or ", kGroupsPerFive,
                                "=N, found ", Quote(word)));
    }
    setting_ = std::string(key);
    const auto [it, fresh] = setting_lines_.emplace(setting_, line_);
    if (!fresh) {
      return Error(
          absl::StrCat(setting_, " is set twice, first on line ", it->second));
    }
    column_ += equals + 1;
    const absl::string_view text = word.substr(equals + 1);
    if (key == kHashTags) return ParseSwitch(text, &file_.hash_tags.emplace());
    if (key == kKeepSpares) {
      return ParseCount(text, 0, kMaxKeptSpares, &file_.keep_spares.emplace());
    }
    if (key == kGroupSize) {
      if (!absl::SimpleAtoi(text, &file_.group_size)) file_.group_size = 0;
      if (IsGroupSize(file_.group_size)) return absl::OkStatus();
      return Error(absl::StrCat(key, " ", Quote(text), " must be 3 or 5"));
    }
    groups_column_ = column_;
    return ParseCount(text, 1, kMaxGroupsPerFive, &file_.groups_per_five);
  }

  // What stands behind the = of `setting_`.
  absl::Status ParseSwitch(absl::string_view text, bool* out) const {
    const std::string word = absl::AsciiStrToLower(text);
    *out = word == "on" || word == "true" || word == "yes";
    if (*out || word == "off" || word == "false" || word == "no") {
      return absl::OkStatus();
    }
    return Error(
        absl::StrCat(setting_, " ", Quote(text), " must be on or off"));
  }

  // The number behind the = of `setting_`.
  absl::Status ParseCount(absl::string_view text, uint32_t least, uint32_t most,
                          uint32_t* out) const {
    uint32_t count = 0;
    const bool digits =
        !text.empty() && text.size() <= 4 &&
        std::all_of(text.begin(), text.end(), absl::ascii_isdigit);
    if (!digits || !absl::SimpleAtoi(text, &count) || count < least ||
        count > most) {
      return Error(absl::StrCat(setting_, " ", Quote(text), " is not in ",
                                least, "..", most));
    }
    *out = count;
    return absl::OkStatus();
  }

  // A group without a slot would never hold anything.
  absl::Status CheckGroups() const {
    const size_t sets =
        std::max<size_t>(1, file_.servers.size() / file_.group_size);
    const size_t groups = sets * file_.groups_per_five;
    if (file_.groups_per_five == 1 || groups <= kSlotCount) {
      return absl::OkStatus();
    }
    return ErrorAt(
        setting_lines_.at(kGroupsPerFive), groups_column_,
        absl::StrCat(file_.servers.size(), " servers with ", kGroupsPerFive,
                     "=", file_.groups_per_five, " make ", groups,
                     " groups; the limit is ", kSlotCount));
  }

  absl::Status ParseServer(absl::string_view word) {
    if (const size_t scheme = word.find("://");
        scheme != absl::string_view::npos) {
      if (!absl::EqualsIgnoreCase(word.substr(0, scheme), "http")) {
        return Error(absl::StrCat("expected host:port without ",
                                  Quote(word.substr(0, scheme + 3))));
      }
      column_ += scheme + 3;
      word.remove_prefix(scheme + 3);
      absl::ConsumeSuffix(&word, "/");
    }
    absl::StatusOr<Address> address = Address::Parse(word);
    if (!address.ok()) return Error(address.status().message());
    const std::string name = address->ToString();
    const auto [it, fresh] = lines_.emplace(name, line_);
    if (!fresh) {
      return Error(absl::StrCat("duplicate address ", name, ", first on line ",
                                it->second));
    }
    ServerLine server;
    server.address = *std::move(address);
    server.line = line_;
    file_.servers.push_back(std::move(server));
    columns_.emplace_back();
    columns_.back().server = column_;
    return absl::OkStatus();
  }

  absl::Status ParseAttribute(absl::string_view word) {
    const size_t equals = word.find('=');
    if (equals == absl::string_view::npos) {
      return Error(absl::StrCat("expected key=value, found ", Quote(word),
                                Address::Parse(word).ok()
                                    ? "; put each server on its own line"
                                    : ""));
    }
    const absl::string_view key = word.substr(0, equals);
    if (key == "zone") return ParseZone(word.substr(equals + 1));
    const absl::string_view text = word.substr(equals + 1);
    ServerLine& server = file_.servers.back();
    Columns& columns = columns_.back();
    if (key == "metrics") {
      return SetPort(key, text, &server.metrics_port, &columns.metrics);
    }
    if (key == "http") {
      return SetPort(key, text, &server.http_port, &columns.http);
    }
    if (key == "resp") {
      return SetPort(key, text, &server.resp_port, &columns.resp);
    }
    return Error(absl::StrCat("unknown attribute ", Quote(key),
                              "; did you mean \"", NearestAttribute(key),
                              "\"?"));
  }

  absl::Status SetPort(absl::string_view key, absl::string_view text,
                       uint16_t* port, size_t* column) {
    if (*port != 0) {
      return Error(absl::StrCat("attribute \"", key, "\" is set twice"));
    }
    *column = column_;
    column_ += key.size() + 1;
    absl::StatusOr<uint16_t> value = ParsePort(text);
    if (!value.ok()) return Error(value.status().message());
    *port = *value;
    return absl::OkStatus();
  }

  absl::Status ParseZone(absl::string_view name) {
    std::string& zone = file_.servers.back().zone;
    if (!zone.empty()) return Error("attribute \"zone\" is set twice");
    column_ += sizeof "zone";
    if (name.empty()) return Error("zone= needs a name, such as zone=rack1");
    const absl::Status status = CheckZone(name);
    if (!status.ok()) return Error(status.message());
    zone = std::string(name);
    return absl::OkStatus();
  }

  // Ports that are not given follow from the position alone, so that a reader
  // of the file can tell them; one that is taken is an error and is not
  // silently moved.
  absl::Status GivePorts() {
    absl::flat_hash_map<std::string, uint32_t> position;
    std::map<std::pair<std::string, uint32_t>, Use> used;
    for (const ServerLine& server : file_.servers) {
      used[{server.address.host, server.address.port}] = {server.line,
                                                          "the server"};
    }
    for (size_t i = 0; i < file_.servers.size(); ++i) {
      ServerLine& server = file_.servers[i];
      const Columns& columns = columns_[i];
      const uint32_t k = position[server.address.host]++;
      absl::Status status =
          GivePort(server, "metrics", kFirstMetricsPort + k, columns.metrics,
                   columns.server, &server.metrics_port, &used);
      if (!status.ok()) return status;
      status = GivePort(server, "http", kFirstHttpPort + k, columns.http,
                        columns.server, &server.http_port, &used);
      if (status.ok() && server.resp_port != 0) {
        status = GivePort(server, "resp", 0, columns.resp, columns.server,
                          &server.resp_port, &used);
      }
      if (!status.ok()) return status;
    }
    return absl::OkStatus();
  }

  absl::Status GivePort(const ServerLine& server, absl::string_view what,
                        uint32_t standard, size_t column, size_t server_column,
                        uint16_t* port,
                        std::map<std::pair<std::string, uint32_t>, Use>* used) {
    const bool given = *port != 0;
    const uint32_t wanted = given ? *port : standard;
    const auto [it, fresh] =
        used->emplace(std::pair(server.address.host, wanted),
                      Use{server.line, std::string(what)});
    if (wanted == server.address.port) {
      return ErrorAt(
          server.line, given ? column : server_column,
          absl::StrCat("the server's address and its ", given ? "" : "default ",
                       what, " port are both ", wanted, "; set another ", what,
                       "=PORT"));
    }
    if (!fresh) {
      return ErrorAt(
          server.line, given ? column : server_column,
          absl::StrCat(given ? "" : "default ", what, " port ", wanted, " of ",
                       server.address.host, " is already used by ",
                       it->second.what, " on line ", it->second.line,
                       given ? "" : absl::StrCat("; set ", what, "=PORT")));
    }
    // Not over 65535: the ports of a host would have clashed before.
    *port = static_cast<uint16_t>(wanted);
    return absl::OkStatus();
  }

  struct Columns {
    size_t server = 1;
    size_t metrics = 1;
    size_t http = 1;
    size_t resp = 1;
  };

  const absl::string_view name_;
  const size_t least_;
  int line_ = 0;
  size_t column_ = 1;
  bool of_cluster_ = false;  // the line at hand is no server's
  std::string setting_;      // of that line
  absl::flat_hash_map<std::string, int> setting_lines_;
  size_t groups_column_ = 1;
  ClusterFile file_;
  std::vector<Columns> columns_;  // of file_.servers
  absl::flat_hash_map<std::string, int> lines_;
};

}  // namespace

absl::Status CheckZone(absl::string_view zone) {
  const auto allowed = [](char c) {
    return absl::ascii_isalnum(c) || c == '.' || c == '_' || c == '-';
  };
  if (zone.size() <= kMaxZoneBytes &&
      std::all_of(zone.begin(), zone.end(), allowed)) {
    return absl::OkStatus();
  }
  return Bad(absl::StrCat("invalid zone ", Quote(zone), ": use up to ",
                          kMaxZoneBytes, " letters, digits, '.', '_' and '-'"));
}

std::string Address::ToString() const {
  return host.find(':') == std::string::npos
             ? absl::StrCat(host, ":", port)
             : absl::StrCat("[", host, "]:", port);
}

absl::StatusOr<Address> Address::Parse(absl::string_view text) {
  const size_t colon = text.rfind(':');
  const bool bracket = absl::StartsWith(text, "[");
  const size_t closing = text.find(']');
  if (colon == absl::string_view::npos ||
      (bracket && (closing == absl::string_view::npos || colon < closing))) {
    return Bad(absl::StrCat("expected host:port, found ", Quote(text)));
  }
  absl::string_view host = text.substr(0, colon);
  if (bracket && closing + 1 != colon) {
    return Bad(absl::StrCat("expected [host]:port, found ", Quote(text)));
  }
  if (!bracket && host.find(':') != absl::string_view::npos) {
    return Bad(
        absl::StrCat("an IPv6 address needs brackets, found ", Quote(text)));
  }
  absl::StatusOr<std::string> name =
      bracket ? ParseIpv6(host.substr(1, host.size() - 2)) : ParseHost(host);
  if (!name.ok()) return name.status();
  absl::StatusOr<uint16_t> port = ParsePort(text.substr(colon + 1));
  if (!port.ok()) return port.status();
  return Address{*std::move(name), *port};
}

absl::StatusOr<ClusterFile> ParseClusterFile(absl::string_view text,
                                             absl::string_view name,
                                             size_t least) {
  return Parser(name, least).Parse(text);
}

absl::StatusOr<ClusterFile> ReadClusterFile(const std::string& path,
                                            size_t least) {
  errno = 0;
  std::ifstream in(path, std::ios::binary);
  std::string text;
  // Most files are small, and a buffer of the largest would cost more than all
  // the rest. One byte past the bound is enough for the parser to refuse it.
  char part[4096];
  while (in && text.size() <= kMaxClusterFileBytes) {
    in.read(part, sizeof part);
    text.append(part, static_cast<size_t>(in.gcount()));
  }
  if (!in.is_open() || in.bad()) {
    return absl::NotFoundError(absl::StrCat(
        path, ": ", errno != 0 ? std::strerror(errno) : "cannot be read"));
  }
  return ParseClusterFile(text, path, least);
}

}  // namespace kv739::kv
