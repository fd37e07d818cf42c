// The client of wide_table.py, which passes the fields of a row as NAME=VALUE.
// For each line of its input, it works for that many seconds. It then prints
// the operations, the seconds, and p50 and p99 of the latency in microseconds.
#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <iostream>
#include <map>
#include <random>
#include <thread>

#include "absl/strings/str_cat.h"
#include "tests/benchmark/wide_driver/store.h"

namespace kv739::wide {

void Fail(const std::string& why) {
  std::cerr << why << std::endl;
  std::_Exit(1);
}

namespace {

using Clock = std::chrono::steady_clock;
using Seconds = std::chrono::duration<double>;
using Row = std::map<std::string, std::string>;

size_t NumberOf(const Row& row, const char* name) {
  return std::stoul(row.at(name));
}

std::unique_ptr<Store> NewStore(const Row& row) {
  const std::string& interface = row.at("interface");
  const std::string& address = row.at("address");
  if (interface == "classic") return NewClassicStore(address);
  if (interface == "c") return NewLibraryStore(address);
  if (interface == "etcd") return NewEtcdStore(address);
  return NewRedisStore(address, NumberOf(row, "replicas"));
}

// One thread's work.
class Caller {
 public:
  // `loaded` counts the keys that all callers have loaded.
  Caller(const Row& row, std::atomic<size_t>* loaded)
      : work_(row.at("work")),
        prefix_(row.at("prefix")),
        command_(row.at("command")),
        keys_(NumberOf(row, "keys")),
        batch_(NumberOf(row, "batch")),
        read_percent_(NumberOf(row, "reads")),
        scattered_(NumberOf(row, "scattered") != 0),
        pause_(NumberOf(row, "pause")),
        loaded_(*loaded),
        store_(NewStore(row)),
        value_(NumberOf(row, "size"), ' ') {
    for (char& byte : value_) byte = AnyCharacter();
    if (work_ != "event") return;
    watcher_ = NewStore(row);
    watcher_->Watch(prefix_);
  }

  void Work(Seconds time) {
    micros_.clear();
    const auto end = Clock::now() + time;
    for (auto began = Clock::now(); began < end && Step();
         began = Clock::now()) {
      micros_.push_back(
          std::chrono::duration<float, std::micro>(Clock::now() - began)
              .count());
      std::this_thread::sleep_for(pause_);
    }
  }
  const std::vector<float>& micros() const { return micros_; }

 private:
  // False once all keys are loaded.
  bool Step() {
    if (work_ == "get" || (work_ == "mix" && random_() % 100 < read_percent_)) {
      Expect(store_->Get(AnyKey()), value_.size());
    } else if (work_ == "put" || work_ == "mix") {
      store_->Put(AnyKey(), NewValue());
    } else if (work_ == "get-many") {
      Expect(store_->GetMany(SomeKeys()), value_.size() * batch_);
    } else if (work_ == "put-many") {
      store_->PutMany(SomeKeys(), NewValue());
    } else if (work_ == "update") {
      store_->Update(SomeKeys(), NewValue());
    } else if (work_ == "scan") {
      Expect(store_->Scan(prefix_), keys_);
    } else if (work_ == "count") {
      Expect(store_->Count(prefix_, prefix_ + "\xff"), keys_);
    } else if (work_ == "range") {
      const size_t first = random_() % (keys_ - batch_);
      Expect(store_->Range(Key(first), Key(first + batch_), batch_), batch_);
    } else if (work_ == "event") {
      store_->Put(AnyKey(), NewValue());
      watcher_->AwaitEvent();
    } else if (work_ == "command") {
      std::vector<Words> commands(batch_);
      for (Words& words : commands) words = NewCommand();
      store_->Pipeline(commands, /*writes=*/read_percent_ == 0);
    } else if (work_ == "load") {
      const size_t first = loaded_.fetch_add(batch_);
      if (first + batch_ > keys_) return false;
      store_->PutMany(KeysFrom(first, 1), NewValue());
    } else {
      Fail("no such work: " + work_);
    }
    return true;
  }

  void Expect(size_t got, size_t wanted) const {
    if (got == wanted) return;
    Fail(absl::StrCat(work_, " returned ", got, " instead of ", wanted));
  }

  std::string Key(size_t n) const {
    constexpr size_t kScatter = 0x9e3779b97f4a7c15;
    std::array<char, 40> name{};
    if (scattered_) {
      std::snprintf(name.data(), name.size(), "%016zx-%zx", n * kScatter, n);
    } else {
      std::snprintf(name.data(), name.size(), "%09zu", n);
    }
    return prefix_ + name.data();
  }
  std::string AnyKey() { return Key(random_() % keys_); }
  Words KeysFrom(size_t first, size_t step) const {
    Words keys;
    for (size_t n = 0; n < batch_; ++n) {
      keys.push_back(Key((first + n * step) % keys_));
    }
    return keys;
  }
  // They are distinct.
  Words SomeKeys() {
    const size_t steps = std::max<size_t>(keys_ / batch_, 2) - 1;
    return KeysFrom(random_() % keys_, 1 + random_() % steps);
  }

  char AnyCharacter() { return static_cast<char>('0' + random_() % 75); }
  const std::string& NewValue() {
    for (size_t n = 0; n < std::min<size_t>(value_.size(), 8); ++n) {
      value_[n] = AnyCharacter();
    }
    return value_;
  }

  // In `command_`, | separates words, # is a random number and @ a value.
  Words NewCommand() {
    Words words(1);
    for (const char c : command_) {
      if (c == '|') {
        words.emplace_back();
      } else if (c == '#') {
        absl::StrAppend(&words.back(), random_() % keys_);
      } else if (c == '@') {
        words.back() += NewValue();
      } else {
        words.back() += c;
      }
    }
    return words;
  }

  const std::string work_;
  const std::string prefix_;
  const std::string command_;
  const size_t keys_;
  const size_t batch_;
  const size_t read_percent_;
  const bool scattered_;
  const std::chrono::microseconds pause_;
  std::atomic<size_t>& loaded_;
  std::unique_ptr<Store> store_;
  std::unique_ptr<Store> watcher_;
  std::mt19937_64 random_{std::random_device()()};
  std::string value_;
  std::vector<float> micros_;  // of each operation
};

void RunRound(std::vector<Caller>& callers, Seconds time) {
  const auto began = Clock::now();
  {
    std::vector<std::jthread> threads;
    for (Caller& caller : callers) {
      threads.emplace_back([&caller, time] { caller.Work(time); });
    }
  }
  const Seconds took = Clock::now() - began;
  std::vector<float> all;
  for (const Caller& caller : callers) {
    all.insert(all.end(), caller.micros().begin(), caller.micros().end());
  }
  if (all.empty()) Fail("no operation was done");
  std::ranges::sort(all);
  std::cout << all.size() << " " << took.count() << " " << all[all.size() / 2]
            << " " << all[all.size() * 99 / 100] << std::endl;
}

[[noreturn]] void Run(const Words& arguments) {
  Row row;
  for (const std::string& argument : arguments) {
    const size_t equals = argument.find('=');
    row[argument.substr(0, equals)] = argument.substr(equals + 1);
  }
  if (!row.contains("threads")) Fail("run this through wide_table.py");
  std::atomic<size_t> loaded = 0;
  std::vector<Caller> callers;
  while (callers.size() < NumberOf(row, "threads")) {
    callers.emplace_back(row, &loaded);
  }
  for (double seconds = 0; std::cin >> seconds;) {
    RunRound(callers, Seconds(seconds));
  }
  std::_Exit(0);  // watches are still open
}

}  // namespace
}  // namespace kv739::wide

int main(int argc, char** argv) { kv739::wide::Run({argv + 1, argv + argc}); }
