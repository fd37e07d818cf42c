#include "kv/base/text_decoder.h"

#include <cerrno>
#include <cstdint>
#include <utility>

#include "absl/strings/strip.h"

namespace kv739::kv {
namespace {

constexpr char kNeverInUtf8 = '\xff';

// UTF-32 comes first, because one of its marks begins with one of UTF-16.
constexpr std::pair<absl::string_view, const char*> kByteOrderMarks[] = {
    {{"\xff\xfe\0\0", 4}, "UTF-32LE"},
    {{"\0\0\xfe\xff", 4}, "UTF-32BE"},
    {"\xff\xfe", "UTF-16LE"},
    {"\xfe\xff", "UTF-16BE"}};

// Removes the mark. Returns null for UTF-8, or if iconv lacks the encoding.
iconv_t OpenConverter(absl::string_view* bytes) {
  for (const auto& [mark, encoding] : kByteOrderMarks) {
    if (!absl::ConsumePrefix(bytes, mark)) continue;
    iconv_t converter = iconv_open("UTF-8", encoding);
    return reinterpret_cast<intptr_t>(converter) == -1 ? nullptr : converter;
  }
  absl::ConsumePrefix(bytes, "\xef\xbb\xbf");
  return nullptr;
}

}  // namespace

void TextDecoder::Append(absl::string_view bytes, bool is_last,
                         std::string* text) {
  if (!std::exchange(started_, true)) converter_.reset(OpenConverter(&bytes));
  if (converter_ == nullptr) {
    text->append(bytes.data(), bytes.size());
    return;
  }
  rest_.append(bytes.data(), bytes.size());
  char* in = rest_.data();
  size_t left = rest_.size();
  size_t room = 2 * left;  // two bytes become at most three
  text->resize(text->size() + room);
  char* out = text->data() + text->size() - room;
  while (iconv(converter_.get(), &in, &left, &out, &room) == SIZE_MAX &&
         errno == EILSEQ) {
    in += 2;
    left -= 2;
    *out++ = kNeverInUtf8;
    --room;
  }
  text->resize(text->size() - room);
  rest_.erase(0, rest_.size() - left);
  if (is_last && !rest_.empty()) text->push_back(kNeverInUtf8);
}

std::string DecodeText(absl::string_view bytes) {
  std::string text;
  TextDecoder().Append(bytes, /*is_last=*/true, &text);
  return text;
}

}  // namespace kv739::kv
