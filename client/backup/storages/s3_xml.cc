#include "client/backup/storages/s3_xml.h"

#include <boost/property_tree/ptree.hpp>
#include <boost/property_tree/xml_parser.hpp>
#include <sstream>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"

namespace kv739::backup {
namespace {

using XmlTree = boost::property_tree::ptree;

// The parser recurses without a limit.
bool IsNestedTooDeeply(absl::string_view xml) {
  constexpr int kDeepest = 64;
  int depth = 0;
  for (size_t i = 0; i + 1 < xml.size() && depth <= kDeepest; ++i) {
    const char next = xml[i + 1];
    if ((xml[i] == '<' && next == '/') || (xml[i] == '/' && next == '>')) {
      if (depth > 0) --depth;
    } else if (xml[i] == '<' && next != '?' && next != '!') {
      ++depth;
    }
  }
  return depth > kDeepest;
}

// The root element, if the document is well-formed and its root has this name.
std::optional<XmlTree> ParseXml(const std::string& xml, const char* root) {
  if (IsNestedTooDeeply(xml)) return std::nullopt;
  XmlTree document;
  std::istringstream input(xml);
  try {
    boost::property_tree::read_xml(input, document);
  } catch (const boost::property_tree::ptree_error&) {
    return std::nullopt;
  }
  const auto found = document.find(root);
  if (found == document.not_found()) return std::nullopt;
  std::optional<XmlTree> element(std::in_place);
  element->swap(found->second);
  return element;
}

std::string ChildText(const XmlTree& element, const char* name) {
  const auto found = element.find(name);
  return found == element.not_found() ? "" : found->second.data();
}

}  // namespace

std::optional<S3Page> ParseS3Page(const std::string& xml) {
  const std::optional<XmlTree> root = ParseXml(xml, "ListBucketResult");
  if (!root) return std::nullopt;
  S3Page page;
  for (const auto& [name, element] : *root) {
    if (name == "CommonPrefixes")
      page.folders.push_back(ChildText(element, "Prefix"));
    if (name != "Contents") continue;
    StoredFile object{ChildText(element, "Key")};
    if (object.name.empty() ||
        !absl::SimpleAtoi(ChildText(element, "Size"), &object.bytes)) {
      return std::nullopt;
    }
    page.objects.push_back(std::move(object));
  }
  const std::string flag = ChildText(*root, "IsTruncated");
  bool truncated = false;
  if (!absl::SimpleAtob(absl::StripAsciiWhitespace(flag), &truncated)) {
    return std::nullopt;
  }
  if (truncated) {
    page.next_token = ChildText(*root, "NextContinuationToken");
    if (page.next_token.empty()) return std::nullopt;
  }
  return page;
}

S3ErrorBody ParseS3ErrorBody(const std::string& xml) {
  const std::optional<XmlTree> root = ParseXml(xml, "Error");
  if (!root) return {};
  return {ChildText(*root, "Code"), ChildText(*root, "Message"),
          ChildText(*root, "Region")};
}

}  // namespace kv739::backup
