// A list, set, large hash, sorted set or stream: a counted B+tree of pages,
// whose root is the value of its key (docs/internals/collections.md). A sorted
// set has two trees, and so has a stream with consumer groups. An element is an
// `order` to search by, and `data`.
//
// It only computes. An operation that needs a page which its PageSource lacks
// asks for it and has no effect, or returns a wrong result. The caller must
// then discard the object, and start again when it has the page. Nothing that
// is stored can make an operation fail otherwise than with fault().
//
// Not thread-safe.
#ifndef KV739_KV_COLLECTION_COLLECTION_H_
#define KV739_KV_COLLECTION_COLLECTION_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/container/node_hash_map.h"
#include "absl/functional/function_ref.h"
#include "absl/strings/string_view.h"
#include "kv/base/page_key.h"
#include "kv/collection/node.h"
#include "kv/collection/root.h"
#include "kv/request/request.h"

namespace kv739::kv {

inline constexpr size_t kPageBytes = 2048;

class PageSource {
 public:
  // Null if the page is not at hand, which asks for it. Empty if it does not
  // exist. The bytes stay valid and unchanged while the collection is used.
  virtual const std::string* FindPage(const std::string& key) = 0;
  // True if the pages that were asked for are now at hand.
  virtual bool AwaitPages() { return false; }
  // Counts work, as about the bytes that could be read in its time. False if
  // the caller has given up: reads then end as if a page were missing.
  virtual bool CountWork(size_t /*bytes*/) { return true; }

 protected:
  ~PageSource() = default;
};

class Collection {
 public:
  enum Tree : uint8_t { kMain = 0, kByScore = 1, kGroups = 1 };
  // False ends the visit. It must not change this collection.
  using Visitor =
      absl::FunctionRef<bool(absl::string_view order, absl::string_view data)>;
  struct Span {
    Tree tree = kMain;
    uint64_t first = 0;  // a rank
    uint64_t count = UINT64_MAX;
    bool reverse = false;      // from its last element
    bool searches = false;     // the visit may end early, so read little ahead
    bool skips_large = false;  // data with a page of its own is left empty
  };

  // An empty one. `random` must differ from that of the key's earlier
  // collections.
  Collection(PageSource* pages, std::string key, ValueType type,
             uint64_t random, size_t page_bytes = kPageBytes);
  // Continues a stored one, before any other call.
  void Load(absl::string_view root);

  ValueType type() const { return root_.header.type; }
  uint64_t size() const { return root_.header.size; }
  uint64_t seed() const { return root_.seed; }
  uint64_t element_bytes() const { return root_.element_bytes; }

  // Of a stream. Its counts follow its last id, where earlier versions ignore
  // them.
  std::string last_id() const { return root_.last_id.substr(0, kIdBytes); }
  absl::string_view counts() const {
    return absl::ClippedSubstr(root_.last_id, kIdBytes);
  }
  void set_last_id(std::string id) { SetStreamState(std::move(id), counts()); }
  void set_counts(absl::string_view counts) {
    SetStreamState(last_id(), counts);
  }
  bool has_groups() const {
    return type() == ValueType::kStream && trees_[kGroups].size() > 0;
  }

  // The rank of the first element that is not below `order`, or is above it.
  uint64_t LowerBound(Tree tree, absl::string_view order);
  uint64_t UpperBound(Tree tree, absl::string_view order);
  // Both, with one search in most cases.
  std::pair<uint64_t, uint64_t> EqualRange(Tree tree, absl::string_view order);
  void Visit(Span span, Visitor visit);
  std::string DataAt(uint64_t rank, Tree tree = kMain);
  std::string OrderAt(uint64_t rank, Tree tree = kMain);

  // The caller keeps the elements in order. `data` has at most kMaxValueBytes.
  void Insert(Tree tree, uint64_t rank, absl::string_view order,
              std::string data);
  void Replace(uint64_t rank, std::string data, Tree tree = kMain);
  void Erase(Tree tree, uint64_t rank, uint64_t count = 1);
  // How many elements at the start of `span` can be erased with about 16 MiB of
  // reads and 4 MiB of writes. At least one, unless it is empty.
  uint64_t CountErasable(Span span);
  void Clear();
  // Into an empty one of the same type. Stops after `max_bytes` of writes.
  void CopyFrom(Collection& other, size_t max_bytes);

  // Why the operations so far cannot be trusted, or empty.
  const std::string& fault() const { return fault_; }
  bool TakeChanged() { return std::exchange(changed_, false); }
  // A stream outlives its elements.
  bool is_gone() const {
    return size() == 0 && (type() != ValueType::kStream || IsPageKey(key_));
  }
  std::string EncodeRoot() const;
  size_t root_bytes() const;  // about
  // The writes of pages that go with the root, and about their encoded size.
  void AppendPageWrites(std::vector<Step>* steps) const;
  size_t written_bytes() const { return written_bytes_; }
  // The key of a page that no tree uses, and that is removed with the others.
  // Call it before EncodeRoot().
  std::string ClaimSparePage();

 private:
  static constexpr size_t kIdBytes = 16;

  using Node = TreeNode;
  using Entry = Node::Entry;
  // The trees follow it, after their number.
  struct Root {
    RootHeader header;
    uint64_t seed = 0;  // of the hashes of members
    uint64_t last_page = 0;
    uint64_t element_bytes = 0;
    std::string last_id;
    static auto Fields(auto& self) {
      return std::tie(self.header, self.seed, self.last_page,
                      self.element_bytes, self.last_id);
    }
  };
  // A leaf and the ranks that it covers; without a leaf, a missing subtree.
  struct Leaf {
    const Node* node = nullptr;
    uint64_t first = 0;
    uint64_t count = 0;
  };
  // Where an edit is, which decides how pages split and merge.
  enum class Edge : uint8_t { kNone, kFront, kBack };

  // What an edit has done to a node on its path.
  enum class Edited : uint8_t { kLacksPage, kUnchanged, kChanged };

  // In collection_pages.cc.
  void SetStreamState(std::string id, absl::string_view counts);
  std::string KeyOf(uint64_t page) const;
  size_t BytesToDeletePage() const;
  const std::string* ReadPage(uint64_t page, bool waits);
  std::optional<absl::string_view> ReadData(const Entry& element, bool waits);
  Node* ReadChild(const Node& parent, size_t n, bool waits = true);
  uint64_t NewPage();
  uint64_t AddNode(Node node);
  void NoteWrite(uint64_t page, size_t bytes);
  void FreePage(uint64_t page);
  void InsertElement(Node& leaf, size_t at, absl::string_view order,
                     std::string data);
  void EraseElements(Node& leaf, size_t at, size_t count);
  void Damaged(absl::string_view what);

  // In collection_reads.cc.
  uint64_t Bound(Tree tree, absl::string_view order, bool upper);
  Leaf Locate(Tree tree, uint64_t rank, bool waits);
  void Prefetch(Span span, size_t bytes);
  void ReadAhead(const Span& rest);

  // In collection_edits.cc. False if a page is missing.
  using LeafEdit = absl::FunctionRef<void(Node& leaf, size_t at)>;
  bool Edit(Tree tree, uint64_t rank, Edge edge, LeafEdit edit);
  Edited EditBelow(Node& node, uint64_t rank, Edge edge, LeafEdit edit);
  bool IsOverfull(const Node& node) const;
  bool Settle(Node& parent, size_t n, Edge edge);
  void Merge(Node& parent, size_t left);

  PageSource& pages_;
  const std::string key_;
  const size_t page_bytes_;
  uint64_t new_id_;
  Root root_;
  std::vector<Node> trees_;
  uint64_t stored_pages_ = 0;  // higher numbers are new

  absl::node_hash_map<uint64_t, Node> nodes_;
  absl::node_hash_map<uint64_t, std::string> new_data_;
  // Bytes of each write. A page that is in neither map above is deleted.
  std::map<uint64_t, size_t> writes_;
  size_t written_bytes_ = 0;
  size_t visited_bytes_ = 0;
  bool changed_ = false;
  std::string fault_;
};

}  // namespace kv739::kv

#endif  // KV739_KV_COLLECTION_COLLECTION_H_
