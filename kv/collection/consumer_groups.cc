#include "kv/collection/consumer_groups.h"

#include <algorithm>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "kv/base/fields.h"

namespace kv739::kv {
namespace {

constexpr Collection::Tree kGroups = Collection::kGroups;
constexpr size_t kIdBytes = 16;

Collection::Span RecordsBetween(Collection& stream, absl::string_view first,
                                absl::string_view last) {
  const uint64_t begin = stream.LowerBound(kGroups, first);
  return {kGroups, begin,
          std::max(stream.UpperBound(kGroups, last), begin) - begin};
}

Collection::Span RecordsWith(Collection& stream, const std::string& prefix) {
  return RecordsBetween(
      stream, prefix, prefix + std::string(2 * kMaxConsumerNameBytes, '\xff'));
}

std::vector<std::string> NamesAfter(Collection& stream,
                                    const std::string& prefix) {
  std::vector<std::string> names;
  stream.Visit(RecordsWith(stream, prefix),
               [&](absl::string_view order, absl::string_view) {
                 names.emplace_back(absl::ClippedSubstr(order, prefix.size()));
                 return true;
               });
  return names;
}

template <typename Record>
std::optional<Record> FindRecord(Collection& stream, const std::string& order) {
  const Collection::Span found = RecordsBetween(stream, order, order);
  if (found.count == 0) return std::nullopt;
  return DecodeFields<Record>(stream.DataAt(found.first, kGroups));
}

void PutRecord(Collection& stream, const std::string& order, std::string data) {
  const Collection::Span found = RecordsBetween(stream, order, order);
  found.count == 0 ? stream.Insert(kGroups, found.first, order, std::move(data))
                   : stream.Replace(found.first, std::move(data), kGroups);
}

void EraseRecords(Collection& stream, Collection::Span span) {
  stream.Erase(kGroups, span.first, span.count);
}

void EraseRecord(Collection& stream, const std::string& order) {
  EraseRecords(stream, RecordsBetween(stream, order, order));
}

// For each word after the first: a name, an id, a number, or one that may be
// -1.
absl::string_view ShapeOfState(absl::string_view kind) {
  return kind == "counts"     ? "#i"
         : kind == "group"    ? "ni?"
         : kind == "consumer" ? "nn#"
         : kind == "pending"  ? "nin##"
                              : "";
}

std::optional<uint64_t> NumberInWord(absl::string_view word) {
  uint64_t number = 0;
  if (!absl::SimpleAtoi(word, &number) || number > INT64_MAX)
    return std::nullopt;
  return number;
}

// Empty for a record that the others imply.
StateElement StateElementOf(absl::string_view order, absl::string_view data) {
  Reader in(order);
  uint8_t kind = 0;
  std::string group;
  if (!in.Byte(&kind) || kind == 'o' || (kind != 'g' && !in.Bytes(&group)))
    return {};
  const std::string rest(in.rest());
  if (kind == 'c')
    return {"consumer", group, rest,
            absl::StrCat(DecodeFields<uint64_t>(data).value_or(0))};
  if (kind == 'g') {
    const GroupPosition state =
        DecodeFields<GroupPosition>(data).value_or(GroupPosition());
    return {"group", rest, state.last.ToString(),
            state.entries_read ? absl::StrCat(*state.entries_read) : "-1"};
  }
  const Delivery delivery = DecodeFields<Delivery>(data).value_or(Delivery());
  return {"pending",
          group,
          StreamId::OfOrder(rest).ToString(),
          delivery.consumer,
          absl::StrCat(delivery.unix_ms),
          absl::StrCat(delivery.count)};
}

}  // namespace

std::string ConsumerGroup::Prefix(char kind,
                                  const std::string* consumer) const {
  std::string prefix(1, kind);
  AppendBytes(&prefix, name_);
  if (consumer != nullptr) AppendBytes(&prefix, *consumer);
  return prefix;
}

std::vector<ConsumerGroup> ConsumerGroup::AllOf(Collection* stream) {
  std::vector<ConsumerGroup> all;
  for (std::string& name : NamesAfter(*stream, "g"))
    all.emplace_back(stream, std::move(name));
  return all;
}

std::optional<GroupPosition> ConsumerGroup::state() const {
  return FindRecord<GroupPosition>(*stream_, "g" + name_);
}

void ConsumerGroup::set_state(const GroupPosition& state) const {
  PutRecord(*stream_, "g" + name_, EncodeFields(state));
}

void ConsumerGroup::Destroy() const {
  for (const char kind : {'c', 'o', 'p'})
    EraseRecords(*stream_, RecordsWith(*stream_, Prefix(kind)));
  EraseRecord(*stream_, "g" + name_);
}

std::vector<std::string> ConsumerGroup::Consumers() const {
  return NamesAfter(*stream_, Prefix('c'));
}

std::optional<uint64_t> ConsumerGroup::SeenAt(
    absl::string_view consumer) const {
  return FindRecord<uint64_t>(*stream_, absl::StrCat(Prefix('c'), consumer));
}

void ConsumerGroup::SetSeenAt(absl::string_view consumer,
                              uint64_t unix_ms) const {
  PutRecord(*stream_, absl::StrCat(Prefix('c'), consumer),
            EncodeFields(unix_ms));
}

void ConsumerGroup::RemoveConsumer(absl::string_view consumer) const {
  const std::string name(consumer);
  for (const StreamId id : IdsOf(Pending(&name)))
    EraseRecord(*stream_, Prefix('p') + id.Order());
  EraseRecords(*stream_, Pending(&name));
  EraseRecord(*stream_, Prefix('c') + name);
}

Collection::Span ConsumerGroup::Pending(const std::string* consumer,
                                        StreamId first, StreamId last) const {
  const std::string prefix = Prefix(consumer == nullptr ? 'p' : 'o', consumer);
  return RecordsBetween(*stream_, prefix + first.Order(),
                        prefix + last.Order());
}

std::vector<StreamId> ConsumerGroup::IdsOf(Collection::Span pending,
                                           uint64_t most) const {
  pending.count = std::min(pending.count, most);
  pending.skips_large = true;
  std::vector<StreamId> ids;
  stream_->Visit(pending, [&ids](absl::string_view order, absl::string_view) {
    ids.push_back(
        StreamId::OfOrder(absl::ClippedSubstr(order, order.size() - kIdBytes)));
    return true;
  });
  return ids;
}

std::optional<Delivery> ConsumerGroup::Find(StreamId id) const {
  return FindRecord<Delivery>(*stream_, Prefix('p') + id.Order());
}

void ConsumerGroup::Deliver(StreamId id, const Delivery& delivery) const {
  const std::optional<Delivery> earlier = Find(id);
  PutRecord(*stream_, Prefix('p') + id.Order(), EncodeFields(delivery));
  if (earlier && earlier->consumer == delivery.consumer) return;
  if (earlier)
    EraseRecord(*stream_, Prefix('o', &earlier->consumer) + id.Order());
  PutRecord(*stream_, Prefix('o', &delivery.consumer) + id.Order(), "");
}

bool ConsumerGroup::Acknowledge(StreamId id) const {
  const std::optional<Delivery> delivery = Find(id);
  if (!delivery) return false;
  EraseRecord(*stream_, Prefix('p') + id.Order());
  EraseRecord(*stream_, Prefix('o', &delivery->consumer) + id.Order());
  return true;
}

bool IsStateElement(const StateElement& words) {
  const absl::string_view shape = words.empty() ? "" : ShapeOfState(words[0]);
  if (shape.empty() || shape.size() + 1 != words.size()) return false;
  for (size_t n = 0; n < shape.size(); ++n) {
    const std::string& word = words[n + 1];
    const bool fits = shape[n] == 'n'   ? word.size() <= kMaxConsumerNameBytes
                      : shape[n] == 'i' ? StreamId::Parse(word).has_value()
                                        : NumberInWord(word) ||
                                              (shape[n] == '?' && word == "-1");
    if (!fits) return false;
  }
  return true;
}

void AddStateElement(Collection& stream, const StateElement& words) {
  const auto number = [&words](size_t n) {
    return NumberInWord(words[n]).value_or(0);
  };
  const StreamId id = StreamId::Parse(words[2]).value_or(StreamId());
  if (words[0] == "counts") {
    return StreamCounts{number(1) - std::min(number(1), stream.size()), id}
        .StoreIn(stream);
  }
  const ConsumerGroup group(&stream, words[1]);
  if (words[0] == "group") return group.set_state({id, NumberInWord(words[3])});
  if (!group.state()) group.set_state({});
  if (words[0] == "consumer") return group.SetSeenAt(words[2], number(3));
  if (!group.SeenAt(words[3])) group.SetSeenAt(words[3], number(4));
  group.Deliver(id, {words[3], number(4), number(5)});
}

std::vector<StateElement> ReadStateElements(Collection& stream,
                                            std::string* from, uint64_t count) {
  std::vector<StateElement> elements;
  const uint64_t first = stream.LowerBound(kGroups, *from);
  stream.Visit({kGroups, first, count}, [&elements](absl::string_view order,
                                                    absl::string_view data) {
    if (StateElement one = StateElementOf(order, data); !one.empty())
      elements.push_back(std::move(one));
    return true;
  });
  *from = stream.OrderAt(first + count, kGroups);
  // Without groups, earlier versions can still import the stream.
  if (from->empty() && stream.has_groups()) {
    const StreamCounts counts = StreamCounts::Of(stream);
    elements.push_back({"counts", absl::StrCat(counts.removed + stream.size()),
                        counts.highest_deleted.ToString()});
  }
  return elements;
}

}  // namespace kv739::kv
