// What one caller of wide_table.py's driver asks of a system. Any error ends
// the program.
#ifndef KV739_TESTS_BENCHMARK_WIDE_DRIVER_STORE_H_
#define KV739_TESTS_BENCHMARK_WIDE_DRIVER_STORE_H_

#include <cstddef>
#include <memory>
#include <string>
#include <vector>

namespace kv739::wide {

using Words = std::vector<std::string>;

[[noreturn]] void Fail(const std::string& why);

// Gets return the bytes of their values, and listings the number of their keys.
class Store {
 public:
  virtual ~Store() = default;

  virtual size_t Get(const std::string& key) = 0;
  virtual void Put(const std::string& key, const std::string& value) = 0;

  // Not every interface has the rest.
  virtual size_t GetMany(const Words& /*keys*/) { Fail("no batch of gets"); }
  virtual void PutMany(const Words& /*keys*/, const std::string& /*value*/) {
    Fail("no batch of puts");
  }
  // Reads the keys, and writes them if they are unchanged. Otherwise retries.
  virtual void Update(const Words& /*keys*/, const std::string& /*value*/) {
    Fail("no transactions");
  }
  virtual size_t Range(const std::string& /*from*/, const std::string& /*to*/,
                       size_t /*limit*/) {
    Fail("no ranges");
  }
  virtual size_t Count(const std::string& /*from*/, const std::string& /*to*/) {
    Fail("no counts");
  }
  virtual size_t Scan(const std::string& /*prefix*/) { Fail("no scans"); }
  virtual void Watch(const std::string& /*prefix*/) { Fail("no watches"); }
  virtual void AwaitEvent() { Fail("no watches"); }
  virtual void Pipeline(const std::vector<Words>& /*commands*/,
                        bool /*writes*/) {
    Fail("no Redis protocol");
  }
};

// An address is "127.0.0.1:PORT". The stores of lib739kv share one client, and
// those of etcd one connection.
std::unique_ptr<Store> NewClassicStore(const std::string& address);
std::unique_ptr<Store> NewLibraryStore(const std::string& address);
std::unique_ptr<Store> NewEtcdStore(const std::string& address);
// Each write also waits for that many of Valkey's replicas.
std::unique_ptr<Store> NewRedisStore(const std::string& address,
                                     size_t replicas);

}  // namespace kv739::wide

#endif  // KV739_TESTS_BENCHMARK_WIDE_DRIVER_STORE_H_
