// A tour of kv739.hpp.
//
//   c++ -std=c++17 example_hpp.cc $(pkg-config --cflags --libs lib739kv)
//   ./a.out localhost:50051
#include <chrono>
#include <future>
#include <iostream>
#include <kv739.hpp>
#include <string>
#include <vector>

namespace {

using kv739::Operation;

// Increments a counter that other clients may increment concurrently.
int Count(kv739::Client& client, const std::string& key) {
  kv739::Answer seen = client.Read(key);
  while (true) {
    const int number = std::stoi(seen.value.value_or("0")) + 1;
    seen = client.CompareAndSwap(key, seen.version, std::to_string(number));
    if (seen.done) return number;
  }
}

// Keeps a thousand operations in flight from one thread.
void Many(kv739::Client& client) {
  const std::string text(100, 'x');
  std::vector<std::future<kv739::Answer>> written;
  for (int i = 0; i < 1000; ++i) {
    const std::string key = "page/" + std::to_string(i);
    written.push_back(client.Future(Operation::Put(key, text)));
  }
  for (auto& answer : written) answer.get();
  std::size_t pages = 0;
  std::size_t bytes = 0;
  for (const kv739::Entry& entry : client.Scan("page/")) {
    ++pages;
    bytes += entry.value.size();
  }
  std::cout << pages << " pages of " << bytes << " bytes\n";
}

// Moves money between two accounts atomically, and watches one of them.
void Transfer(kv739::Client& client) {
  kv739::Watch watch(client, "account/bob");
  client.Transact(
      {"account/ann", "account/bob"},
      [](const std::vector<kv739::Answer>& read, kv739::Transaction& commit) {
        const int ann = std::stoi(read[0].value.value_or("100"));
        const int bob = std::stoi(read[1].value.value_or("100"));
        commit.Then(Operation::Set("account/ann", std::to_string(ann - 10)));
        commit.Then(Operation::Set("account/bob", std::to_string(bob + 10)));
      });
  std::cout << "bob has " << watch.Next().value << "\n";
}

// The write fails if this process was paused and has lost the lock.
void WriteUnderLock(kv739::Client& client) {
  const kv739::Lock lock(client, "report/lock");
  kv739::Transaction guarded;
  guarded.IfVersion(lock.key(), lock.token());
  guarded.Then(Operation::Set("report", "done").WithTtl(std::chrono::hours(1)));
  std::cout << (client.Commit(guarded).succeeded ? "written\n" : "lost\n");
}

}  // namespace

int main(int argc, char** argv) {
  try {
    kv739::Client client(argc > 1 ? argv[1] : "localhost:50051");
    std::cout << "visitor " << Count(client, "visitors") << "\n";
    Many(client);
    Transfer(client);
    WriteUnderLock(client);
    return 0;
  } catch (const kv739::Error& error) {
    std::cerr << error.what() << "\n"
              << (error.maybe_applied() ? "it may have taken effect\n" : "");
    return 1;
  }
}
