#include "server/gateway/batch.h"

#include <algorithm>
#include <memory>
#include <mutex>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/command/report/value_json.h"
#include "server/gateway/answer.h"

namespace kv739::gateway {
namespace {

// Of all values that one answer gives; the others are to be read by themselves.
constexpr size_t kMaxAnswerBytes = 8 << 20;

absl::Status ParseItem(const Json& json, BatchItem* item) {
  if (absl::Status s = CheckFields(json, {"op", "key", "value", "if_version"});
      !s.ok()) {
    return s;
  }
  const std::string op =
      json.contains("op") && json["op"].is_string() ? json["op"] : "";
  auto key = BytesOf(json, "key");
  if (!key.ok()) return key.status();
  if (absl::Status s = CheckKey(*key); !s.ok()) return s;
  item->key = *std::move(key);
  const bool conditional = json.contains("if_version");
  const bool removes = op == "delete";
  if (op == "get" || removes) {
    item->op = removes ? conditional ? BatchOp::kDeleteIf : BatchOp::kDelete
                       : BatchOp::kGet;
    if (json.contains("value") || (conditional && !removes)) {
      return absl::InvalidArgumentError(
          absl::StrCat(op, " takes a key",
                       removes ? " and if_version" : " and nothing else"));
    }
  } else if (op != "put" && ((op != "append" && op != "set") || conditional)) {
    return absl::InvalidArgumentError(
        conditional ? "if_version goes with put and delete"
                    : "op must be get, put, set, delete or append");
  } else {
    auto value = BytesOf(json, "value");
    if (!value.ok()) return value.status();
    item->value = *std::move(value);
    item->op = op == "append" ? BatchOp::kAppend
               : op == "set"  ? BatchOp::kSet
               : conditional  ? BatchOp::kCas
                              : BatchOp::kPut;
  }
  if (!conditional) return absl::OkStatus();
  const auto expected = VersionOf(json, "if_version");
  if (!expected.ok()) return expected.status();
  item->expected = *expected;
  return absl::OkStatus();
}

// Collects the results; the last one sends them.
class Results {
 public:
  Results(size_t count, http::Reply reply)
      : left_(count), results_(count), reply_(std::move(reply)) {}

  void Set(size_t i, BatchOp op, const KeyAnswer& answer) {
    Json json = Describe(op, answer);
    const std::lock_guard lock(mutex_);
    results_[i] = std::move(json);
    if (--left_ == 0) reply_(JsonAnswer({{"results", std::move(results_)}}));
  }

 private:
  Json Describe(BatchOp op, const KeyAnswer& answer) {
    if (answer.code < 0) {
      return {{"code", std::string(FailureWord(answer.code))},
              {"message", std::string(answer.problem)}};
    }
    const bool found = kv739_result_found(answer.result) != 0;
    const uint64_t version = kv739_result_version(answer.result);
    const bool removes = op == BatchOp::kDelete || op == BatchOp::kDeleteIf;
    if ((op == BatchOp::kCas || op == BatchOp::kDeleteIf) && answer.code == 1) {
      return {{"code", "version_differs"}, {"version", version}};
    }
    if (op != BatchOp::kGet) {
      Json json = {{"code", "ok"}};
      if (op != BatchOp::kSet) json["existed"] = found;
      if (!removes) json["version"] = version;
      return json;
    }
    if (!found) return {{"code", "no_such_key"}};
    size_t length = 0;
    const char* const value = kv739_result_value(answer.result, &length);
    {
      const std::lock_guard lock(mutex_);
      bytes_ += length;
      if (bytes_ > kMaxAnswerBytes) {
        return {{"code", "answer_too_long"},
                {"message", absl::StrCat("the values of one batch have ",
                                         kMaxAnswerBytes, " bytes at most")}};
      }
    }
    return {{"code", "ok"},
            {"value", command::ValueJson({value, length})},
            {"version", version}};
  }

  std::mutex mutex_;  // guards what follows
  size_t left_;
  size_t bytes_ = 0;
  std::vector<Json> results_;
  http::Reply reply_;
};

}  // namespace

absl::StatusOr<std::vector<BatchItem>> ParseBatch(absl::string_view body) {
  const auto batch = ParseObject(body, {"operations"});
  if (!batch.ok()) return batch.status();
  const auto operations = batch->find("operations");
  if (operations == batch->end() || !operations->is_array() ||
      operations->empty() || operations->size() > kMaxBatch) {
    return absl::InvalidArgumentError(absl::StrCat(
        "'operations' must be a list of 1 to ", kMaxBatch, " operations"));
  }
  std::vector<BatchItem> items(operations->size());
  for (size_t i = 0; i < items.size(); ++i) {
    const absl::Status status = ParseItem((*operations)[i], &items[i]);
    if (status.ok()) continue;
    return absl::InvalidArgumentError(
        absl::StrCat("operation ", i, ": ", status.message()));
  }
  return items;
}

void RunBatch(const KeyClient& client, std::vector<BatchItem> items,
              http::Reply reply) {
  const auto results =
      std::make_shared<Results>(items.size(), std::move(reply));
  for (size_t i = 0; i < items.size(); ++i) {
    const BatchItem& item = items[i];
    KeyClient::Done done = [results, i, op = item.op](const KeyAnswer& answer) {
      results->Set(i, op, answer);
    };
    switch (item.op) {
      case BatchOp::kGet:
        client.Get(item.key, std::move(done));
        break;
      case BatchOp::kPut:
        client.Put(item.key, item.value, std::move(done));
        break;
      case BatchOp::kSet:
        client.Set(item.key, item.value, std::move(done));
        break;
      case BatchOp::kCas:
        client.Cas(item.key, item.expected, item.value, std::move(done));
        break;
      case BatchOp::kDelete:
        client.Delete(item.key, std::move(done));
        break;
      case BatchOp::kDeleteIf:
        client.DeleteIf(item.key, item.expected, std::move(done));
        break;
      case BatchOp::kAppend:
        client.Append(item.key, item.value, std::move(done));
        break;
    }
  }
}

}  // namespace kv739::gateway
