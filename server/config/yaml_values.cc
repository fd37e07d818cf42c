#include "server/config/yaml_values.h"

#include <yaml-cpp/eventhandler.h>
#include <yaml-cpp/yaml.h>

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <map>
#include <memory>
#include <sstream>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "kv/base/edit_distance.h"
#include "kv/cluster/plain_text.h"

namespace kv739::server {
namespace {

// Such a file is a few kilobytes; what is larger is something else.
constexpr size_t kMaxFileBytes = 1 << 20;

// Where a tab indents a line, which YAML does not take and reports as something
// else; null when nowhere.
YAML::Mark FindTabIndent(absl::string_view text) {
  YAML::Mark mark;
  for (const absl::string_view line : absl::StrSplit(text, '\n')) {
    const size_t tab = line.find_first_not_of(' ');
    const size_t word = line.find_first_not_of(" \t");
    if (tab != word && word != line.npos && line[word] != '#') {
      mark.column = static_cast<int>(tab);
      return mark;
    }
    ++mark.line;
  }
  return YAML::Mark::null_mark();
}

// Remembers where the last document began.
class DocumentStart : public YAML::EventHandler {
 public:
  const YAML::Mark& mark() const { return mark_; }

  void OnDocumentStart(const YAML::Mark& mark) override { mark_ = mark; }
  void OnDocumentEnd() override {}
  void OnNull(const YAML::Mark&, YAML::anchor_t) override {}
  void OnAlias(const YAML::Mark&, YAML::anchor_t) override {}
  void OnScalar(const YAML::Mark&, const std::string&, YAML::anchor_t,
                const std::string&) override {}
  void OnSequenceStart(const YAML::Mark&, const std::string&, YAML::anchor_t,
                       YAML::EmitterStyle::value) override {}
  void OnSequenceEnd() override {}
  void OnMapStart(const YAML::Mark&, const std::string&, YAML::anchor_t,
                  YAML::EmitterStyle::value) override {}
  void OnMapEnd() override {}

 private:
  YAML::Mark mark_;
};

class YamlReader {
 public:
  YamlReader(absl::string_view file, const std::vector<YamlName>& names,
             absl::FunctionRef<absl::Status(const YamlValue&)> take)
      : file_(file), take_(take) {
    for (const YamlName& name : names) {
      names_.push_back(name.name);
      if (name.list) lists_.push_back(name.name);
      std::string top = name.name.substr(0, name.name.find('.'));
      if (top_.empty() || top_.back() != top) top_.push_back(std::move(top));
    }
  }

  absl::Status Read(absl::string_view yaml) {
    if (yaml.size() > kMaxFileBytes) {
      return absl::InvalidArgumentError(
          absl::StrCat(file_, ": larger than ", kMaxFileBytes, " bytes"));
    }
    YAML::Node document;
    const std::string text = kv::PlainText(yaml);
    try {
      if (absl::Status s = CheckSingle(text); !s.ok()) return s;
      document = YAML::Load(text);
    } catch (const YAML::Exception& e) {
      const YAML::Mark tab = FindTabIndent(text);
      if (!tab.is_null()) {
        return Error(
            tab, "this line is indented with a tab; YAML allows only spaces");
      }
      return Error(e.mark, e.msg);
    }
    if (!document.IsDefined() || document.IsNull()) return absl::OkStatus();
    // Walking the tree throws only for what was not checked before.
    try {
      return ReadTop(document);
    } catch (const YAML::Exception& e) {
      return Error(e.mark, e.msg);
    }
  }

 private:
  std::string Place(const YAML::Mark& mark) const {
    if (mark.is_null()) return file_;
    return absl::StrCat(file_, ":", mark.line + 1, ":", mark.column + 1);
  }

  absl::Status Error(const YAML::Mark& mark, absl::string_view what) const {
    return InvalidAt(Place(mark), what);
  }

  // YAML::LoadAll would read for ever where what follows a document begins with
  // a comma: that is an empty document for it, and the comma is still there.
  absl::Status CheckSingle(const std::string& text) const {
    std::istringstream in(text);
    YAML::Parser parser(in);
    DocumentStart first;
    DocumentStart second;
    if (!parser.HandleNextDocument(first) ||
        !parser.HandleNextDocument(second)) {
      return absl::OkStatus();
    }
    if (second.mark().pos <= first.mark().pos) {
      return Error(first.mark(), "this is not YAML");
    }
    return Error(second.mark(),
                 "found a second YAML document; only one is allowed");
  }

  absl::Status Unknown(const YAML::Mark& mark, absl::string_view what,
                       const std::string& name) const {
    const std::string nearest = Nearest(name);
    return Error(
        mark, absl::StrCat("unknown ", what, " '", ShownText(name), "'",
                           nearest.empty() ? "" : "; did you mean '", nearest,
                           nearest.empty() ? "" : "'?"));
  }

  // A name of any section, or what stands at the top when `name` does.
  std::string Nearest(const std::string& name) const {
    std::vector<std::string> known;
    if (!absl::StrContains(name, '.')) known = top_;
    known.insert(known.end(), names_.begin(), names_.end());
    if (std::string found = kv::NearestName(name, known); !found.empty()) {
      return found;
    }
    // The right name in the wrong section, or without one.
    const auto leaf_of = [](const std::string& full) {
      return full.substr(full.rfind('.') + 1);
    };
    std::vector<std::string> leaves;
    for (const std::string& full : names_) leaves.push_back(leaf_of(full));
    const std::string leaf = kv::NearestName(leaf_of(name), leaves);
    for (const std::string& full : names_) {
      if (!leaf.empty() && leaf_of(full) == leaf) return full;
    }
    // "electionTimeout" for "election_timeout_ticks".
    std::string words;
    for (const char c : leaf_of(name)) {
      if (absl::ascii_isupper(c)) words += '_';
      words += absl::ascii_tolower(c);
    }
    for (const std::string& full : names_) {
      if (words.size() > 4 && absl::StartsWith(leaf_of(full), words)) {
        return full;
      }
    }
    return "";
  }

  absl::Status Twice(const YAML::Mark& mark, absl::string_view what,
                     absl::string_view name, const YAML::Mark& first) const {
    return Error(
        mark, absl::StrCat(what, " '", name, "' is given twice, first on line ",
                           first.line + 1));
  }

  absl::Status ReadTop(const YAML::Node& top) {
    if (!top.IsMap()) {
      return Error(top.Mark(), "expected sections such as 'raft:'");
    }
    std::map<std::string, YAML::Mark> seen;
    for (const auto& item : top) {
      const YAML::Node& key = item.first;
      if (!key.IsScalar()) {
        return Error(key.Mark(), "expected the name of a section");
      }
      const std::string& name = key.Scalar();
      if (absl::StrContains(name, '.')) {
        absl::Status status = ReadSetting(name, key, item.second);
        if (!status.ok()) return status;
        continue;
      }
      if (!absl::c_linear_search(top_, name))
        return Unknown(key.Mark(), "section", name);
      if (auto [it, added] = seen.emplace(name, key.Mark()); !added) {
        return Twice(key.Mark(), "section", name, it->second);
      }
      absl::Status status = absl::c_linear_search(names_, name)
                                ? ReadValue(name, key, item.second)
                                : ReadSection(name, item.second);
      if (!status.ok()) return status;
    }
    return absl::OkStatus();
  }

  absl::Status ReadSection(const std::string& section, const YAML::Node& node) {
    if (node.IsNull()) return absl::OkStatus();  // all of it commented out
    if (!node.IsMap()) {
      return Error(node.Mark(), absl::StrCat("section '", section,
                                             "' is not a list of 'name: "
                                             "value' lines"));
    }
    for (const auto& item : node) {
      const YAML::Node& key = item.first;
      if (!key.IsScalar()) {
        return Error(key.Mark(), "expected the name of a setting");
      }
      const std::string full = absl::StrCat(section, ".", key.Scalar());
      if (absl::Status s = ReadSetting(full, key, item.second); !s.ok()) {
        return s;
      }
    }
    return absl::OkStatus();
  }

  // `full` is "section.name", whether the file nests it or writes it so.
  absl::Status ReadSetting(const std::string& full, const YAML::Node& key,
                           const YAML::Node& node) {
    if (!absl::c_linear_search(names_, full))
      return Unknown(key.Mark(), "setting", full);
    if (auto [it, added] = settings_seen_.emplace(full, key.Mark()); !added) {
      return Twice(key.Mark(), "setting", full, it->second);
    }
    return ReadValue(full, key, node);
  }

  absl::Status ReadValue(const std::string& name, const YAML::Node& key,
                         const YAML::Node& node) {
    if (node.IsNull()) {
      return Error(key.Mark(), absl::StrCat(name, " has no value"));
    }
    YamlValue value{name, "", Place(key.Mark()), Place(node.Mark())};
    if (node.IsSequence() && absl::c_linear_search(lists_, name)) {
      for (const auto& item : node) {
        if (!item.IsScalar()) {
          return Error(item.Mark(),
                       absl::StrCat(name, ": expected a single value"));
        }
        absl::StrAppend(&value.text, value.text.empty() ? "" : ",",
                        item.Scalar());
      }
      return take_(value);
    }
    if (!node.IsScalar()) {
      return Error(node.Mark(),
                   absl::StrCat(name, ": expected one value, found a ",
                                node.IsMap() ? "map" : "list"));
    }
    value.text = node.Scalar();
    return take_(value);
  }

  const std::string file_;
  const absl::FunctionRef<absl::Status(const YamlValue&)> take_;
  std::vector<std::string> names_;
  std::vector<std::string> lists_;  // of them
  std::vector<std::string> top_;    // sections, and names without one
  std::map<std::string, YAML::Mark> settings_seen_;
};

}  // namespace

absl::Status ReadYamlValues(
    absl::string_view yaml, absl::string_view file,
    const std::vector<YamlName>& names,
    absl::FunctionRef<absl::Status(const YamlValue&)> take) {
  return YamlReader(file, names, take).Read(yaml);
}

absl::StatusOr<std::string> ReadYamlFile(const std::string& path,
                                         absl::string_view what) {
  std::unique_ptr<std::FILE, int (*)(std::FILE*)> file(
      std::fopen(path.c_str(), "re"), std::fclose);
  const auto failed = [&] {
    return absl::NotFoundError(absl::StrCat("cannot read the ", what, " ", path,
                                            ": ", strerror(errno)));
  };
  if (file == nullptr) return failed();
  std::string text(kMaxFileBytes + 1, '\0');  // one more: it is refused then
  text.resize(std::fread(text.data(), 1, text.size(), file.get()));
  if (std::ferror(file.get()) != 0) return failed();
  return text;
}

absl::Status InvalidAt(absl::string_view place, absl::string_view what) {
  return absl::InvalidArgumentError(absl::StrCat(place, ": ", what));
}

std::string ShownText(absl::string_view text, size_t most) {
  std::string shown;
  for (const char c : text.substr(0, most)) {
    shown += absl::ascii_isprint(c) ? c : '?';
  }
  if (text.size() > most) shown += "...";
  return shown;
}

}  // namespace kv739::server
