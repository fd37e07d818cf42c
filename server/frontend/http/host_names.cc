#include "server/frontend/http/host_names.h"

#include <unistd.h>

#include <algorithm>
#include <fstream>
#include <set>
#include <sstream>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"

namespace kv739::http_frontend {
namespace {

using Words = std::vector<std::string>;

std::string SystemFile(const char* path) {
  std::ostringstream text;
  text << std::ifstream(path).rdbuf();
  return text.str();
}

// Of the lines that have two or more, without comments and in lower case.
std::vector<Words> WordsByLine(absl::string_view text) {
  std::vector<Words> lines;
  for (const absl::string_view line : absl::StrSplit(text, '\n')) {
    Words words =
        absl::StrSplit(absl::AsciiStrToLower(line.substr(0, line.find('#'))),
                       absl::ByAnyChar(" \t\r"), absl::SkipEmpty());
    if (words.size() >= 2) lines.push_back(std::move(words));
  }
  return lines;
}

}  // namespace

std::vector<std::string> NamesOfThisHost() {
  char name[256] = "";
  if (gethostname(name, sizeof name - 1) != 0) return {};
  return HostNamesFrom(name, SystemFile("/etc/hosts"),
                       SystemFile("/etc/resolv.conf"));
}

std::vector<std::string> HostNamesFrom(absl::string_view host_name,
                                       absl::string_view hosts,
                                       absl::string_view resolv_conf) {
  const std::string name = absl::AsciiStrToLower(host_name);
  const std::string short_name(ShortHostName(name));
  std::set<std::string> names = {name, short_name};
  for (const Words& line : WordsByLine(hosts)) {
    if (std::find(line.begin() + 1, line.end(), name) == line.end()) continue;
    names.insert(line.begin() + 1, line.end());
  }
  for (const Words& line : WordsByLine(resolv_conf)) {
    if (line[0] != "search" && line[0] != "domain") continue;
    for (size_t i = 1; i < line.size(); ++i) {
      names.insert(absl::StrCat(short_name, ".", line[i]));
    }
  }
  return {names.begin(), names.end()};
}

}  // namespace kv739::http_frontend
