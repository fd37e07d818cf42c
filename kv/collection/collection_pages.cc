// How a collection reads, checks and writes its root and pages.
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "kv/base/page_key.h"
#include "kv/collection/collection.h"
#include "raft/planted.h"

namespace kv739::kv {
namespace {

constexpr uint8_t kHighestTreeLevel = 40;
constexpr size_t kStepOverhead = 32;  // in a transaction and in its answer

}  // namespace

uint64_t Collection::Node::Count() const {
  if (level == 0) return entries.size();
  uint64_t count = 0;
  for (const Entry& child : entries) count += child.count;
  return count;
}

size_t Collection::Node::Bytes() const {
  size_t bytes = 0;
  for (const Entry& entry : entries) {
    bytes += entry.order.size() + entry.data.size() + (entry.page ? 9 : 5);
  }
  return bytes;
}

bool Collection::Node::IsValid() const {
  if (level == 0) return true;
  return level <= kHighestTreeLevel && !entries.empty() &&
         absl::c_all_of(entries, [](const Entry& child) {
           return child.page != 0 && child.count != 0 &&
                  child.count <= UINT32_MAX;
         });
}

Collection::Collection(PageSource* pages, std::string key, ValueType type,
                       uint64_t random, size_t page_bytes)
    : pages_(*pages),
      key_(std::move(key)),
      page_bytes_(page_bytes),
      new_id_((random >> 2 << 1) + kFirstCollectionId + IsPageKey(key_)) {
  root_.header.type = type;
  root_.seed = random >> 32;
  root_.trees.resize(type == ValueType::kSortedSet ? 2 : 1);
}

void Collection::Load(absl::string_view root) {
  std::optional<Root> stored = DecodeFields<Root>(root);
  if (!stored || stored->header.type != type() ||
      stored->trees.size() != root_.trees.size() ||
      (stored->header.id != 0 &&
       RootOfPage(PageKey(OwnerOfKey(key_), stored->header.id, 0)) != key_) ||
      !absl::c_all_of(stored->trees, [&stored](const Node& top) {
        return top.IsValid() && top.Count() == stored->header.size;
      })) {
    return Damaged("its root is malformed");
  }
  root_ = *std::move(stored);
  stored_pages_ = root_.last_page;
}

void Collection::set_last_id(std::string id) {
  root_.last_id = std::move(id);
  changed_ = true;
}

std::string Collection::EncodeRoot() const { return EncodeFields(root_); }

size_t Collection::root_bytes() const {
  size_t bytes = sizeof(Root);
  for (const Node& top : root_.trees) bytes += top.Bytes();
  return bytes;
}

void Collection::Damaged(absl::string_view what) {
  if (!fault_.empty()) return;
  fault_ = absl::StrCat(
      "DATA_LOSS: the ", NameOf(type()), " \"",
      absl::CHexEscape(OwnerOfKey(key_).substr(0, kMaxKeyBytes)),
      "\" is corrupt: ", what, "; delete it, or restore it from a backup");
}

std::string Collection::KeyOf(uint64_t page) const {
  return PageKey(OwnerOfKey(key_), root_.header.id, page);
}

const std::string* Collection::ReadPage(uint64_t page, bool waits) {
  if (root_.header.id == 0 || page > stored_pages_) {
    Damaged("it names a page that it never had");
    return nullptr;
  }
  const std::string key = KeyOf(page);
  const std::string* bytes = pages_.FindPage(key);
  if (bytes == nullptr && waits && pages_.AwaitPages()) {
    bytes = pages_.FindPage(key);
  }
  if (bytes == nullptr || !bytes->empty()) return bytes;
  Damaged(absl::StrCat("page ", page, " is missing"));
  return nullptr;
}

const std::string* Collection::ReadData(const Entry& element, bool waits) {
  if (element.page == 0) return &element.data;
  const auto own = new_data_.find(element.page);
  return own != new_data_.end() ? &own->second : ReadPage(element.page, waits);
}

Collection::Node* Collection::ReadChild(const Node& parent, size_t n,
                                        bool waits, Node* scratch) {
  const Entry& child = parent.entries[n];
  Node* node = nullptr;
  if (const auto cached = nodes_.find(child.page); cached != nodes_.end()) {
    node = &cached->second;
  } else {
    const std::string* const bytes = ReadPage(child.page, waits);
    if (bytes == nullptr) return nullptr;
    std::optional<Node> decoded = DecodeFields<Node>(*bytes);
    if (decoded && decoded->IsValid()) {
      node = scratch != nullptr && decoded->level == 0 ? scratch
                                                       : &nodes_[child.page];
      *node = *std::move(decoded);
    }
  }
  if (node != nullptr && node->level + 1 == parent.level &&
      node->Count() == child.count) {
    return node;
  }
  Damaged(absl::StrCat("page ", child.page, " is malformed"));
  return nullptr;
}

uint64_t Collection::NewPage() {
  if (root_.header.id == 0) root_.header.id = new_id_;
  // Only a malformed root can lead to a number that is in use.
  do {
    ++root_.last_page;
  } while (root_.last_page == 0 || nodes_.contains(root_.last_page));
  return root_.last_page;
}

uint64_t Collection::AddNode(Node node) {
  const uint64_t page = NewPage();
  NoteWrite(page, node.Bytes());
  nodes_[page] = std::move(node);
  return page;
}

size_t Collection::BytesToDeletePage() const {
  return key_.size() + kPageKeyOverhead + kStepOverhead;
}

void Collection::NoteWrite(uint64_t page, size_t bytes) {
  bytes += BytesToDeletePage();
  written_bytes_ += bytes - std::exchange(writes_[page], bytes);
}

void Collection::FreePage(uint64_t page) {
  NoteWrite(page, 0);
  if (page <= stored_pages_ && !KV739_PLANTED(Y4_freed_page_stays)) return;
  written_bytes_ -= writes_.extract(page).mapped();
}

void Collection::StoreData(std::string data, Entry* element) {
  root_.element_bytes += data.size();
  if (data.size() <= page_bytes_ / 4) {
    *element = {std::move(element->order), std::move(data)};
    return;
  }
  *element = {std::move(element->order), "", NewPage(), data.size()};
  NoteWrite(element->page, data.size());
  new_data_[element->page] = std::move(data);
}

void Collection::DropData(const Entry& element) {
  root_.element_bytes -= element.data.size() + element.count;
  if (element.page == 0) return;
  new_data_.erase(element.page);
  FreePage(element.page);
}

void Collection::AppendPageWrites(std::vector<Step>* steps) const {
  for (const auto& [page, bytes] : writes_) {
    Step& step = steps->emplace_back(Step{Action::kPut, KeyOf(page)});
    if (const auto node = nodes_.find(page); node != nodes_.end()) {
      step.value = EncodeFields(node->second);
    } else if (const auto data = new_data_.find(page);
               data != new_data_.end()) {
      step.value = data->second;
    } else {
      step.action = Action::kDelete;
    }
  }
}

}  // namespace kv739::kv
