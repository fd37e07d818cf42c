#include "kv/collection/elements.h"

#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "kv/collection/consumer_groups.h"
#include "kv/collection/members.h"
#include "kv/request/hash_value.h"
#include "kv/request/transaction.h"

namespace kv739::kv {

absl::Status ValidateLongKey(absl::string_view key) {
  if (!IsOfKinds(key, KeyKinds::kLong)) {
    return absl::InvalidArgumentError("the key is reserved for pages");
  }
  Request get{{Action::kGet, std::string(key)}};
  get.extension = Extend();
  return Validate(get);
}

std::optional<ValueType> CollectionTypeNamed(absl::string_view name) {
  using enum ValueType;
  for (const ValueType type : {kLargeHash, kList, kSet, kSortedSet, kStream}) {
    if (name == NameOf(type)) return type;
  }
  return std::nullopt;
}

std::string ElementProblem(ValueType type, const Element& element) {
  const size_t words = element.size();
  size_t bytes = 0;
  for (const std::string& word : element) bytes += word.size();
  if (type == ValueType::kStream) {
    if (IsStateElement(element)) return "";
    if (words < 3 || words % 2 == 0 || !StreamId::Parse(element[0])) {
      return "an element of a stream is an id, and fields with their values";
    }
    bytes = EncodeWords(absl::MakeSpan(element).subspan(1)).size();
  } else if (type == ValueType::kSortedSet) {
    if (words != 2) return "an element of a zset is a member and a score";
    if (!ParseScore(element[1])) {
      return absl::StrCat("the score '",
                          absl::CHexEscape(element[1].substr(0, 40)),
                          "' of a zset's member is not a number");
    }
    bytes = element[0].size() + sizeof(double);
  } else if (words != (type == ValueType::kLargeHash ? 2 : 1)) {
    return absl::StrCat("an element of a ", NameOf(type), " cannot have ",
                        words, " strings");
  }
  if (bytes <= kMaxValueBytes) return "";
  return absl::StrCat("an element has ", bytes, " bytes; the limit is ",
                      kMaxValueBytes);
}

void AddElement(Collection& all, const Element& element) {
  if (all.type() == ValueType::kList) {
    all.Insert(Collection::kMain, all.size(), "", element[0]);
  } else if (all.type() == ValueType::kSortedSet) {
    PutScore(all, element[0], ParseScore(element[1]).value_or(0));
  } else if (all.type() != ValueType::kStream) {
    PutMember(all, element[0], element.size() > 1 ? element[1] : "");
  } else if (IsStateElement(element)) {
    AddStateElement(all, element);
  } else if (const std::string id =
                 StreamId::Parse(element[0]).value_or(StreamId()).Order();
             id > all.last_id()) {
    all.Insert(Collection::kMain, all.size(), id,
               EncodeWords(absl::MakeSpan(element).subspan(1)));
    all.set_last_id(id);
  }
}

std::vector<Element> ReadElements(Collection& all, Collection::Span span,
                                  size_t max_bytes) {
  std::vector<Element> elements;
  size_t bytes = 0;
  const auto add = [&](const std::vector<absl::string_view>& words) {
    for (const absl::string_view word : words) bytes += word.size() + 4;
    if (bytes > max_bytes && !elements.empty()) return false;
    elements.emplace_back(words.begin(), words.end());
    return true;
  };
  // By their average size, so that not much more is read ahead.
  span.count = std::min<uint64_t>(
      span.count,
      1 + max_bytes / (all.element_bytes() / (all.size() + 1) + 16));
  const ValueType type = all.type();
  if (span.tree == Collection::kByScore) {
    VisitByScore(all, span, [&](absl::string_view member, double score) {
      return add({member, FormatScore(score)});
    });
  } else if (type == ValueType::kList || type == ValueType::kStream) {
    all.Visit(span, [&](absl::string_view order, absl::string_view data) {
      if (type == ValueType::kList) return add({data});
      const std::string id = StreamId::OfOrder(order).ToString();
      std::vector<absl::string_view> words = DecodeWords(data);
      words.insert(words.begin(), id);
      return add(words);
    });
  } else {
    VisitMembers(all, span, [&](auto member, absl::string_view value) {
      if (type == ValueType::kSet) return add({member});
      if (type == ValueType::kLargeHash) return add({member, value});
      return add({member, FormatScore(ScoreOfValue(value))});
    });
  }
  return elements;
}

const std::string* CollectionRun::FindPage(const std::string& key) {
  const auto page = pages_.find(key);
  if (page != pages_.end()) return &page->second;
  wanted_.push_back(key);
  return nullptr;
}

// With the small pages that were needed so far. Among other writers, reading
// one level of the tree at a time would never end.
Request CollectionRun::ReadRoot() {
  constexpr size_t kMostPages = kMaxTransactionResultBytes / kPageBytes / 5;
  Transaction reads;
  asked_ = {key_};
  mark_.reset();
  for (auto page = pages_.begin(); page != pages_.end();) {
    // Only elements are larger, and their pages never change.
    if (page->second.size() > 4 * kPageBytes) {
      ++page;
      continue;
    }
    if (asked_.size() < kMostPages) asked_.push_back(page->first);
    page = pages_.erase(page);
  }
  for (const std::string& key : asked_) {
    reads.branches[kThen].push_back({Action::kGet, key});
  }
  commits_ = false;
  return TransactionRequest(reads, Extend()).value_or(Request());
}

absl::Status CollectionRun::Send(const Transaction& transaction) {
  absl::StatusOr<Request> request = TransactionRequest(transaction, Extend());
  if (!request.ok()) return request.status();
  next_ = *std::move(request);
  return absl::OkStatus();
}

absl::Status CollectionRun::Add(Result&& result) {
  constexpr int kMostConflicts = 1000;
  if (result.code == Code::kValueTooLarge && asked_.size() > 1 && !commits_) {
    Transaction fewer = *next_.As<Transaction>();
    asked_.resize(asked_.size() / 2);
    fewer.branches[kThen].resize(asked_.size());
    return Send(fewer);
  }
  if (!result.ok() || result.transaction == nullptr) {
    return {Describe(result.ok() ? Code::kInternal : result.code).status,
            result.message};
  }
  if (!result.transaction->succeeded) {
    next_ = ReadRoot();
    return ++conflicts_ < kMostConflicts
               ? absl::OkStatus()
               : absl::AbortedError("other clients keep changing the key");
  }
  done_ = commits_;
  if (done_) return absl::OkStatus();
  std::vector<StepResult>& reads = result.transaction->results;
  for (size_t n = 0; n < std::min(reads.size(), asked_.size()); ++n) {
    if (asked_[n] == key_) {
      root_ = std::move(reads[n].item());
    } else if (asked_[n] == MarkKey()) {
      mark_ = reads[n].item().version;
    } else {
      pages_[asked_[n]] = std::move(reads[n].value);
    }
  }
  return Evaluate();
}

std::string CollectionRun::MarkKey() const {
  if (options_.part == Part::kNone) return "";
  const uint64_t id = PageIdOf(root_.type, root_.value);
  return id == 0 ? "" : PageKey(key_, id, 0);
}

// A commit writes the mark after the root, and every change rewrites the root.
CollectionRun::State CollectionRun::state() const {
  if (mark_.value_or(0) == 0) return State::kComplete;
  return *mark_ >= root_.version ? State::kUnfinished
                                 : State::kUnfinishedAndChanged;
}

std::optional<Step> CollectionRun::UpdateMark(Collection& all,
                                              bool continues) const {
  if (options_.part == Part::kMoreFollow &&
      (!continues || state() == State::kUnfinished)) {
    return Step{Action::kPut, all.ClaimSparePage(), "unfinished"};
  }
  if (options_.part == Part::kLast && continues &&
      state() != State::kComplete) {
    return Step{Action::kDelete, MarkKey()};
  }
  return std::nullopt;
}

absl::Status CollectionRun::Evaluate() {
  const bool continues = root_.version != 0 && !options_.replaces;
  if (!continues && !options_.creates) {
    return absl::NotFoundError("the key does not exist");
  }
  const ValueType type = options_.creates.value_or(root_.type);
  if (continues && (root_.type != type || !IsCollection(type))) {
    return absl::FailedPreconditionError(
        absl::StrCat("the key holds a ", NameOf(root_.type)));
  }
  Collection all(this, key_, type, options_.random);
  const uint64_t own_seed = all.seed();
  if (continues) all.Load(root_.value);
  // The collection of the first part has expired, or someone has replaced it.
  done_ = options_.part != Part::kNone && !options_.replaces &&
          (!continues || all.seed() != own_seed);
  if (done_) return absl::OkStatus();
  use_(all);
  if (std::string mark = MarkKey(); !mark.empty() && !mark_) {
    wanted_.push_back(std::move(mark));
  }
  Transaction next;
  next.comparisons = {{Comparison::Kind::kVersion, key_, root_.version}};
  std::vector<Step>& steps = next.branches[kThen];
  asked_ = std::exchange(wanted_, {});
  absl::c_sort(asked_);
  asked_.erase(std::unique(asked_.begin(), asked_.end()), asked_.end());
  asked_.resize(
      std::min(asked_.size(), kMaxTransactionResultBytes / kPageBytes));
  for (const std::string& page : asked_) steps.push_back({Action::kGet, page});
  if (!steps.empty()) return Send(next);
  if (!all.fault().empty()) return absl::DataLossError(all.fault());
  std::optional<Step> mark = UpdateMark(all, continues);
  const bool finishes = mark && mark->action == Action::kDelete;
  done_ = !(all.TakeChanged() || finishes) || all.is_gone();
  if (done_) return absl::OkStatus();
  Step& root = steps.emplace_back(Step{Action::kPut, key_, all.EncodeRoot()});
  root.options.Set(Option::kHash);
  if (continues) {
    root.options.Set(Option::kKeepTtl);
  } else if (options_.ttl_ms != 0) {
    root.options.Set(Option::kTtl, options_.ttl_ms);
  }
  all.AppendPageWrites(&steps);
  if (mark) steps.push_back(*std::move(mark));
  commits_ = true;
  return Send(next);
}

ElementListing::ElementListing(std::string key, uint64_t offset, uint64_t count)
    : offset_(offset),
      count_(count),
      run_(std::move(key), {}, [this](Collection& all) {
        const bool by_score = all.type() == ValueType::kSortedSet;
        size_ = all.size();
        elements_ =
            ReadElements(all,
                         {by_score ? Collection::kByScore : Collection::kMain,
                          offset_, count_},
                         kMaxValueBytes);
      }) {}

absl::Status ElementListing::Add(Result result) {
  const bool answered = result.ok();
  absl::Status status = run_.Add(std::move(result));
  done_ = run_.done();
  if (!answered || !absl::IsFailedPrecondition(status)) return status;
  std::vector<Element> all;
  if (!root().is_hash()) {
    all.push_back({root().value});
  } else if (const auto fields = DecodeHash(root().value)) {
    for (const auto& [field, value] : *fields) all.push_back({field, value});
  }
  size_ = all.size();
  elements_.clear();
  for (uint64_t n = offset_; n < size_ && elements_.size() < count_; ++n) {
    elements_.push_back(std::move(all[n]));
  }
  done_ = true;
  return absl::OkStatus();
}

}  // namespace kv739::kv
