// The thread's last error, and the texts of the codes.
#ifndef KV739_CLIENT_ERRORS_H_
#define KV739_CLIENT_ERRORS_H_

#include <pthread.h>

#include <exception>
#include <new>
#include <string>
#include <vector>

#include "client/lib739kv.h"
#include "kv/request/table.h"

namespace kv739::client {

// Notes why a call failed, for kv739_last_error(); returns `code`.
int Fail(int code, std::string message, kv::Code reason = kv::Code::kOk);
// Returns the `reason` of this thread's last Fail().
kv::Code LastReason();
// After Fail() for a batch: the result code of each item.
void NoteItemReasons(std::vector<kv::Code> reasons);

// While one exists, pthread_cancel() leaves this thread alone. It would unwind
// the stack, which the library cannot allow in the middle of a call.
class DeferCancellation {
 public:
  DeferCancellation() { pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &old_); }
  ~DeferCancellation() { pthread_setcancelstate(old_, nullptr); }
  DeferCancellation(const DeferCancellation&) = delete;
  DeferCancellation& operator=(const DeferCancellation&) = delete;

 private:
  int old_ = PTHREAD_CANCEL_ENABLE;
};

// Runs the body of a call of the C interface: no exception leaves it.
template <typename Body>
int Guarded(Body&& body) noexcept {
  const DeferCancellation deferred;
  try {
    return body();
  } catch (const std::bad_alloc&) {
    return Fail(KV739_E_INTERNAL, "out of memory");
  } catch (const std::exception& e) {
    return Fail(KV739_E_INTERNAL, e.what());
  }
}

}  // namespace kv739::client

#endif  // KV739_CLIENT_ERRORS_H_
