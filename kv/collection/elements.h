// The elements of any collection as words, for export, import and display; and
// the requests by which a client reads or changes a collection.
//
// Nothing here waits or is thread-safe.
#ifndef KV739_KV_COLLECTION_ELEMENTS_H_
#define KV739_KV_COLLECTION_ELEMENTS_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "kv/collection/collection.h"
#include "kv/request/request.h"

namespace kv739::kv {

// A list's element; a set's member; a field and its value; a member and its
// score; or a stream's id, fields and values, or a StateElement.
using Element = std::vector<std::string>;

// Whether a collection may have this key.
absl::Status ValidateLongKey(absl::string_view key);

// By the name that Redis gives it.
std::optional<ValueType> CollectionTypeNamed(absl::string_view name);
// Why a collection of this type cannot hold the element, or empty.
std::string ElementProblem(ValueType type, const Element& element);
// The element has no problem. A list or a stream gets it at its end; a stream
// ignores an id that it has passed.
void AddElement(Collection& all, const Element& element);
// Up to about `max_bytes`, and at least one. A sorted set has either tree.
std::vector<Element> ReadElements(Collection& all, Collection::Span span,
                                  size_t max_bytes);

// Calls a function on the collection of a key until it has all the pages that
// the function needs, and commits its changes. The caller sends Next() and
// passes the result to Add().
//
// A large collection is written in parts. Until the last one it has a mark, so
// that a later writer can tell it from a complete one. The first part
// `replaces`, and all parts have the same `random`. A part does nothing if the
// key no longer holds the collection of the first.
class CollectionRun final : private PageSource {
 public:
  enum class Part : uint8_t { kNone, kMoreFollow, kLast };
  enum class State : uint8_t {
    kComplete,
    kUnfinished,
    kUnfinishedAndChanged,  // by a writer that knows nothing of parts
  };
  struct Options {
    // Of a write: the collection to create if the key does not exist.
    std::optional<ValueType> creates;
    bool replaces = false;  // whatever the key holds
    Millis ttl_ms = 0;      // of one that is created
    uint64_t random = 0;    // see Collection
    Part part = Part::kNone;
  };
  // Only its last call counts.
  using Use = std::function<void(Collection&)>;

  CollectionRun(std::string key, Options options, Use use)
      : key_(std::move(key)), options_(options), use_(std::move(use)) {}

  bool done() const { return done_; }
  const Request& Next() const { return next_; }
  // NOT_FOUND if the key does not exist, FAILED_PRECONDITION if it has another
  // type, ABORTED if it keeps changing, DATA_LOSS, or the result's failure.
  absl::Status Add(Result&& result);
  // Instead of the first request, if the caller has read the key.
  absl::Status StartAt(Item root) {
    root_ = std::move(root);
    return Evaluate();
  }
  const Item& root() const { return root_; }  // as it was last read
  State state() const;  // likewise, if the run writes a part

 private:
  const std::string* FindPage(const std::string& key) override;
  absl::Status Evaluate();
  // Empty if the root can have no mark, or the run ignores it.
  std::string MarkKey() const;
  std::optional<Step> UpdateMark(Collection& all, bool continues) const;
  absl::Status Send(const Transaction& transaction);
  Request ReadRoot();

  const std::string key_;
  const Options options_;
  const Use use_;
  Item root_;
  std::optional<Version> mark_;  // once it has been read; 0 if there is none
  std::map<std::string, std::string> pages_;
  std::vector<std::string> wanted_;
  std::vector<std::string> asked_;  // the gets of `next_`
  bool commits_ = false;
  bool done_ = false;
  int conflicts_ = 0;
  Request next_ = ReadRoot();
};

// Reads a page of any key for display. A sorted set is in the order of its
// scores, and a string is one element.
class ElementListing {
 public:
  ElementListing(std::string key, uint64_t offset, uint64_t count);
  ElementListing(const ElementListing&) = delete;
  ElementListing& operator=(const ElementListing&) = delete;

  // As in CollectionRun.
  bool done() const { return done_; }
  const Request& Next() const { return run_.Next(); }
  absl::Status Add(Result result);

  const Item& root() const { return run_.root(); }
  uint64_t size() const { return size_; }
  uint64_t offset() const { return offset_; }
  const std::vector<Element>& elements() const { return elements_; }

 private:
  const uint64_t offset_;
  const uint64_t count_;
  CollectionRun run_;
  uint64_t size_ = 0;
  std::vector<Element> elements_;
  bool done_ = false;
};

}  // namespace kv739::kv

#endif  // KV739_KV_COLLECTION_ELEMENTS_H_
