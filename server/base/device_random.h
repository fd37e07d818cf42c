// Random numbers from the operating system.
#ifndef KV739_SERVER_BASE_DEVICE_RANDOM_H_
#define KV739_SERVER_BASE_DEVICE_RANDOM_H_

#include <cstdint>
#include <random>

#include "raft/options.h"

namespace kv739::server {

class DeviceRandom : public raft::Random {
 public:
  uint64_t Next() override {
    return uint64_t{device_()} << 32 | uint64_t{device_()};
  }

 private:
  std::random_device device_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_BASE_DEVICE_RANDOM_H_
