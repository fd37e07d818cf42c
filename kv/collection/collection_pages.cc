// How a collection reads, checks and writes its root and pages.
#include <algorithm>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "kv/base/page_key.h"
#include "kv/collection/collection.h"
#include "raft/planted.h"

namespace kv739::kv {
namespace {

constexpr size_t kStepOverhead = 32;  // in a transaction and in its answer

}  // namespace

Collection::Collection(PageSource* pages, std::string key, ValueType type,
                       uint64_t random, size_t page_bytes)
    : pages_(*pages),
      key_(std::move(key)),
      page_bytes_(page_bytes),
      new_id_((random >> 2 << 1) + kFirstCollectionId + IsPageKey(key_)) {
  root_.header.type = type;
  root_.seed = random >> 32;
  trees_.resize(
      type == ValueType::kSortedSet || type == ValueType::kStream ? 2 : 1);
}

void Collection::Load(absl::string_view root) {
  Reader in(root);
  Root stored;
  uint64_t count = 0;
  std::vector<Node> trees(trees_.size());
  const bool is_stream = type() == ValueType::kStream;
  const auto read_tree = [&](Node& top) {
    if (!top.ReadFrom(&in)) return false;
    top.Own();
    return top.count() == stored.header.size ||
           (is_stream && &top != trees.data());
  };
  if (!ReadFields(&in, &stored) || stored.header.type != type() ||
      (stored.header.id != 0 &&
       RootOfPage(PageKey(OwnerOfKey(key_), stored.header.id, 0)) != key_) ||
      !in.Varint(&count) ||
      (count != trees.size() && (!is_stream || count != 1)) ||
      !std::all_of(trees.data(), trees.data() + count, read_tree) ||
      !in.done()) {
    return Damaged("its root is malformed");
  }
  root_ = std::move(stored);
  trees_ = std::move(trees);
  stored_pages_ = root_.last_page;
}

void Collection::SetStreamState(std::string id, absl::string_view counts) {
  if (!counts.empty()) id.resize(kIdBytes);
  absl::StrAppend(&id, counts);
  root_.last_id = std::move(id);
  changed_ = true;
}

std::string Collection::EncodeRoot() const {
  std::string root = EncodeFields(root_);
  const size_t count =
      type() == ValueType::kStream && !has_groups() ? 1 : trees_.size();
  AppendVarint(&root, count);
  for (size_t n = 0; n < count; ++n) trees_[n].AppendTo(&root);
  return root;
}

size_t Collection::root_bytes() const {
  size_t bytes = sizeof(Root);
  for (const Node& top : trees_) bytes += top.bytes();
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

std::optional<absl::string_view> Collection::ReadData(const Entry& element,
                                                      bool waits) {
  if (element.page == 0) return element.data;
  const auto own = new_data_.find(element.page);
  if (own != new_data_.end()) return own->second;
  const std::string* const data = ReadPage(element.page, waits);
  if (data == nullptr) return std::nullopt;
  return *data;
}

Collection::Node* Collection::ReadChild(const Node& parent, size_t n,
                                        bool waits) {
  const Entry child = parent[n];
  Node* node = nullptr;
  if (const auto cached = nodes_.find(child.page); cached != nodes_.end()) {
    node = &cached->second;
  } else {
    const std::string* const bytes = ReadPage(child.page, waits);
    if (bytes == nullptr) return nullptr;
    Reader in(*bytes);
    if (Node read; read.ReadFrom(&in) && in.done()) {
      node = &nodes_.emplace(child.page, std::move(read)).first->second;
    }
  }
  if (node != nullptr && node->level() + 1 == parent.level() &&
      node->count() == child.count) {
    return node;
  }
  Damaged(absl::StrCat("page ", child.page, " is malformed"));
  return nullptr;
}

std::string Collection::ClaimSparePage() {
  if (root_.header.id == 0) root_.header.id = new_id_;
  return KeyOf(0);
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
  NoteWrite(page, node.bytes());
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

void Collection::InsertElement(Node& leaf, size_t at, absl::string_view order,
                               std::string data) {
  root_.element_bytes += data.size();
  if (data.size() <= page_bytes_ / 4) return leaf.Insert(at, {order, data});
  const uint64_t page = NewPage();
  leaf.Insert(at, {order, "", page, data.size()});
  NoteWrite(page, data.size());
  new_data_[page] = std::move(data);
}

void Collection::EraseElements(Node& leaf, size_t at, size_t count) {
  for (size_t n = at; n < at + count; ++n) {
    const Entry element = leaf[n];
    root_.element_bytes -= element.data.size() + element.count;
    if (element.page == 0) continue;
    new_data_.erase(element.page);
    FreePage(element.page);
  }
  leaf.Erase(at, count);
}

void Collection::AppendPageWrites(std::vector<Step>* steps) const {
  if (writes_.size() > steps->size())
    steps->reserve(steps->size() + writes_.size());
  for (const auto& [page, bytes] : writes_) {
    Step& step = steps->emplace_back(Step{Action::kPut, KeyOf(page)});
    if (const auto node = nodes_.find(page); node != nodes_.end()) {
      node->second.AppendTo(&step.value);
    } else if (const auto data = new_data_.find(page);
               data != new_data_.end()) {
      step.value = data->second;
    } else {
      step.action = Action::kDelete;
    }
  }
}

}  // namespace kv739::kv
