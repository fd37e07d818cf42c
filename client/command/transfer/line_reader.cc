#include "client/command/transfer/line_reader.h"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "kv/base/text_encoding.h"

namespace kv739::command::transfer {
namespace {

constexpr size_t kChunkBytes = 64 << 10;  // even: whole units of UTF-16
constexpr char kNeverInUtf8 = '\xff';

// Files that are recognized by their first bytes, and rejected.
struct Signature {
  absl::string_view bytes;
  const char* problem;
};
constexpr char kCompressed[] = "the input is compressed; decompress it first";
constexpr char kSpreadsheet[] =
    "the input is a spreadsheet or an archive; save it as CSV";
constexpr char kUtf32[] = "the input is UTF-32; save it as UTF-8";
constexpr Signature kSignatures[] = {
    {"\x1f\x8b", kCompressed},          {"\x28\xb5\x2f\xfd", kCompressed},
    {"\xfd\x37zXZ", kCompressed},       {"PK\x03\x04", kSpreadsheet},
    {"\xd0\xcf\x11\xe0", kSpreadsheet}, {{"\xff\xfe\0\0", 4}, kUtf32},
    {{"\0\0\xfe\xff", 4}, kUtf32}};

// A chunk at a time, because a long text may have only carriage returns.
size_t FindLineEnd(absl::string_view text, size_t from) {
  for (; from < text.size(); from += kChunkBytes) {
    const absl::string_view chunk = text.substr(from, kChunkBytes);
    const size_t feed = chunk.find('\n');
    const size_t end = std::min(feed, chunk.substr(0, feed).find('\r'));
    if (end != absl::string_view::npos) return from + end;
  }
  return absl::string_view::npos;
}

}  // namespace

bool LineReader::Next() {
  if (std::exchange(unread_, false)) return true;
  // Only now is the rest of a long line skipped: it may have no end.
  while (too_long_) {
    if (!ReadLine()) return false;
  }
  if (!ReadLine()) return false;
  ++number_;
  return true;
}

absl::string_view LineReader::Peek(size_t at_least) {
  while (buffer_.size() - consumed_ < at_least && !exhausted_ && status_.ok()) {
    Fill();
  }
  return status_.ok() ? absl::string_view(buffer_).substr(consumed_) : "";
}

bool LineReader::ReadLine() {
  size_t searched = 0;
  while (status_.ok()) {
    const absl::string_view rest = absl::string_view(buffer_).substr(consumed_);
    const size_t length = std::min(FindLineEnd(rest, searched), rest.size());
    too_long_ = length > kMaxLineBytes;
    // One byte more tells CR from CRLF.
    if (too_long_ || length + 1 < rest.size() || exhausted_) {
      text_ = rest.substr(0, std::min(length, kMaxLineBytes));
      const bool two = absl::StartsWith(rest.substr(length), "\r\n");
      end_ = too_long_ ? "" : rest.substr(length, two ? 2 : 1);
      consumed_ += text_.size() + end_.size();
      return !rest.empty();
    }
    searched = length;
    Fill();
  }
  return false;
}

void LineReader::Fill() {
  buffer_.erase(0, std::exchange(consumed_, 0));
  chunk_.resize(kChunkBytes);
  errno = 0;
  in_->read(chunk_.data(), kChunkBytes);
  if (in_->bad()) {
    status_ = absl::DataLossError(absl::StrCat(
        "read failed: ", errno == 0 ? "I/O error" : std::strerror(errno)));
    return;
  }
  absl::string_view bytes(chunk_.data(), static_cast<size_t>(in_->gcount()));
  exhausted_ = bytes.size() < kChunkBytes;
  bytes_read_ += bytes.size();
  if (expected_bytes_ && (bytes_read_ > *expected_bytes_ ||
                          (exhausted_ && bytes_read_ < *expected_bytes_))) {
    status_ = absl::DataLossError("the file has changed during the import");
    return;
  }
  if (encoding_ == Encoding::kUnknown) DetectEncoding(&bytes);
  if (encoding_ == Encoding::kUtf8) {
    buffer_.append(bytes.data(), bytes.size());
  } else {
    AppendUtf16(bytes);
  }
}

void LineReader::DetectEncoding(absl::string_view* first_bytes) {
  for (const Signature& signature : kSignatures) {
    if (absl::StartsWith(*first_bytes, signature.bytes)) {
      status_ = absl::InvalidArgumentError(signature.problem);
    }
  }
  if (absl::ConsumePrefix(first_bytes, "\xff\xfe")) {
    encoding_ = Encoding::kUtf16Little;
  } else if (absl::ConsumePrefix(first_bytes, "\xfe\xff")) {
    encoding_ = Encoding::kUtf16Big;
  } else {
    absl::ConsumePrefix(first_bytes, "\xef\xbb\xbf");
    encoding_ = Encoding::kUtf8;
  }
}

void LineReader::AppendUtf16(absl::string_view bytes) {
  const size_t high = encoding_ == Encoding::kUtf16Big ? 0 : 1;
  for (; bytes.size() >= 2; bytes.remove_prefix(2)) {
    const uint32_t unit = uint32_t{static_cast<uint8_t>(bytes[high])} << 8 |
                          static_cast<uint8_t>(bytes[1 - high]);
    const uint32_t first = std::exchange(high_surrogate_, 0);
    const bool is_second = (unit & 0xfc00) == 0xdc00;
    if (is_second != (first != 0)) buffer_.push_back(kNeverInUtf8);
    if ((unit & 0xfc00) == 0xd800) {
      high_surrogate_ = unit;
    } else if (!is_second) {
      AppendUtf8(unit, &buffer_);
    } else if (first != 0) {
      AppendUtf8(0x10000 + ((first & 0x3ff) << 10 | (unit & 0x3ff)), &buffer_);
    }
  }
  if (exhausted_ && (!bytes.empty() || high_surrogate_ != 0)) {
    buffer_.push_back(kNeverInUtf8);
  }
}

}  // namespace kv739::command::transfer
