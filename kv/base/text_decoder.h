// Turns the bytes of a text file into UTF-8, by its byte order mark: UTF-16 and
// UTF-32 are converted, the mark is dropped, and a file without one stays as it
// is. Malformed input becomes malformed UTF-8. Not thread-safe.
#ifndef KV739_KV_BASE_TEXT_DECODER_H_
#define KV739_KV_BASE_TEXT_DECODER_H_

#include <iconv.h>

#include <memory>
#include <string>

#include "absl/strings/string_view.h"

namespace kv739::kv {

class TextDecoder {
 public:
  // Takes the next bytes of the file. The first call must have the whole mark.
  void Append(absl::string_view bytes, bool is_last, std::string* text);

 private:
  bool started_ = false;
  // Null for UTF-8.
  std::unique_ptr<void, int (*)(iconv_t)> converter_{nullptr, iconv_close};
  std::string rest_;  // a character that continues in the next bytes
};

// The same for a whole file.
std::string DecodeText(absl::string_view bytes);

}  // namespace kv739::kv

#endif  // KV739_KV_BASE_TEXT_DECODER_H_
