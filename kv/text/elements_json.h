// A page of a key's elements, for the HTTP API and the command.
#ifndef KV739_KV_TEXT_ELEMENTS_JSON_H_
#define KV739_KV_TEXT_ELEMENTS_JSON_H_

#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/collection/elements.h"
#include "kv/text/value_json.h"

namespace kv739 {

inline nlohmann::ordered_json ElementsJson(const kv::ElementListing& page) {
  using Json = nlohmann::ordered_json;
  Json json = {{"type", kv::NameOf(page.root().type)},
               {"version", absl::StrCat(page.root().version)},
               {"size", page.size()},
               {"offset", page.offset()},
               {"elements", Json::array()}};
  for (const kv::Element& element : page.elements()) {
    Json words = Json::array();
    for (const std::string& word : element) words.push_back(ValueJson(word));
    json["elements"].push_back(std::move(words));
  }
  if (page.root().ttl_ms > 0) json["ttl_ms"] = page.root().ttl_ms;
  return json;
}

}  // namespace kv739

#endif  // KV739_KV_TEXT_ELEMENTS_JSON_H_
