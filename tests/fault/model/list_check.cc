// Transactions and single-key operations on lists are strictly serializable.
#include <atomic>
#include <cstdlib>
#include <mutex>
#include <set>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "tests/fault/model/calls.h"
#include "tests/fault/model/check.h"
#include "tests/fault/model/harness.h"
#include "tests/fault/model/list_history.h"

namespace kv739::test {
namespace {

class ListCheck : public Check {
 public:
  explicit ListCheck(const CheckOptions& options) : options_(options) {}

  absl::Status Start() override {
    KV739_RETURN_IF_FAILED(OpenClients(options_.config, 3, &clients_));
    for (const auto& owned : clients_) {
      Client* client = owned.get();
      workers_.Add([this, client] { return Transact(*client); },
                   options_.pause);
      workers_.Add(
          [this, client] {
            return RandomBelow(4) == 0 ? Append(*client, RandomList())
                                       : Read(*client, RandomList());
          },
          options_.pause);
    }
    return absl::OkStatus();
  }
  absl::Status Poll() override { return workers_.status(); }
  bool HasEnough() override { return transactions_ >= 50 && singles_ >= 50; }
  absl::Status Finish() override {
    workers_.Stop();
    KV739_RETURN_IF_FAILED(workers_.status());
    const uint64_t lists = next_id_ / kOperationsPerList + kActiveLists;
    for (uint64_t i = 0; i < lists; ++i) {
      KV739_RETURN_IF_FAILED(Read(*clients_[0], List(i)));
    }
    return CheckListHistory(history_);
  }
  std::string Counts() override {
    return absl::StrCat(transactions_.load(), " transactions and ",
                        singles_.load(), " single-key operations");
  }

 private:
  // The active lists change, so that lists stay short.
  static constexpr int kActiveLists = 6;
  static constexpr int kOperationsPerList = 100;

  static std::string List(uint64_t i) { return absl::StrCat("list/", i); }
  std::string RandomList() const {
    return List(next_id_ / kOperationsPerList + RandomBelow(kActiveLists));
  }
  static std::vector<uint64_t> Parse(const std::string& value) {
    std::vector<uint64_t> list;
    for (const absl::string_view id :
         absl::StrSplit(value, ' ', absl::SkipEmpty())) {
      list.push_back(std::strtoull(id.data(), nullptr, 10));
    }
    return list;
  }

  ListTransaction Begin() {
    return {.id = next_id_++, .begin = absl::ToInt64Nanoseconds(Elapsed())};
  }
  void Record(ListTransaction transaction, std::atomic<int>* count) {
    transaction.end = absl::ToInt64Nanoseconds(Elapsed());
    ++*count;
    const std::lock_guard lock(mutex_);
    history_.push_back(std::move(transaction));
  }

  absl::Status Transact(Client& client) {
    ListTransaction record = Begin();
    for (int i = RandomBelow(4); i > 0; --i) record.reads[RandomList()];
    for (int i = RandomBelow(3); i > 0; --i)
      record.appends.insert(RandomList());
    if (record.reads.empty() && record.appends.empty()) return absl::OkStatus();
    Txn txn;
    for (const auto& [key, list] : record.reads) txn.Get(key);
    for (const std::string& key : record.appends) {
      txn.Append(key, absl::StrCat(record.id, " "));
    }
    const auto result = txn.Commit(client.handle());
    if (!result.ok()) return result.status();
    size_t step = 0;
    for (auto& [key, list] : record.reads) {
      list = Parse(result->steps.at(step++).value);
    }
    Record(std::move(record), &transactions_);
    return absl::OkStatus();
  }

  absl::Status Read(Client& client, const std::string& key) {
    ListTransaction record = Begin();
    const Answer answer = client.Get(key);
    KV739_RETURN_IF_FAILED(StatusOfCall("get", answer.code));
    record.reads[key] = Parse(answer.seen.value_or(""));
    Record(std::move(record), &singles_);
    return absl::OkStatus();
  }

  absl::Status Append(Client& client, const std::string& key) {
    ListTransaction record = Begin();
    KV739_RETURN_IF_FAILED(StatusOfCall(
        "append", client.Append(key, absl::StrCat(record.id, " ")).code));
    record.appends.insert(key);
    Record(std::move(record), &singles_);
    return absl::OkStatus();
  }

  const CheckOptions& options_;
  Clients clients_;
  std::atomic<uint64_t> next_id_ = 1;
  std::atomic<int> transactions_ = 0;
  std::atomic<int> singles_ = 0;
  std::mutex mutex_;
  std::vector<ListTransaction> history_;
  Workers workers_;
};

}  // namespace

std::unique_ptr<Check> NewListCheck(const CheckOptions& options) {
  return std::make_unique<ListCheck>(options);
}

}  // namespace kv739::test
