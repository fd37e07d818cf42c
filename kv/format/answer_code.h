// Answer::code, which also has the type of the answer's old value: the byte
// that holds it has no bits left for that. The root of a collection is never an
// old value.
#ifndef KV739_KV_FORMAT_ANSWER_CODE_H_
#define KV739_KV_FORMAT_ANSWER_CODE_H_

#include "kv/base/types.h"
#include "kv/format/command.h"

namespace kv739::kv {

struct AnswerCode {
  ApplyCode code = ApplyCode::kOk;
  ValueType type = ValueType::kBytes;

  static constexpr auto kOkWithHash = static_cast<ApplyCode>(14);
  static constexpr auto kCompareFailedWithHash = static_cast<ApplyCode>(15);
  // Plus the type of a list, a set, a sorted set or a stream.
  static constexpr int kOkWithType = 48;
  static constexpr int kCompareFailedWithType = 56;

  static AnswerCode Of(ApplyCode stored) {
    if (stored == kOkWithHash) return {ApplyCode::kOk, ValueType::kHash};
    if (stored == kCompareFailedWithHash) {
      return {ApplyCode::kCompareFailed, ValueType::kHash};
    }
    const int number = static_cast<int>(stored);
    const auto type = static_cast<ValueType>(number % 8);
    if (number < kOkWithType || type < ValueType::kList ||
        type > ValueType::kLast) {
      return {stored};
    }
    return {number < kCompareFailedWithType ? ApplyCode::kOk
                                            : ApplyCode::kCompareFailed,
            type};
  }
  // No other code comes with an old value.
  ApplyCode Stored() const {
    if (type == ValueType::kBytes || type == ValueType::kLargeHash) return code;
    const bool ok = code == ApplyCode::kOk;
    if (type == ValueType::kHash)
      return ok ? kOkWithHash : kCompareFailedWithHash;
    return static_cast<ApplyCode>((ok ? kOkWithType : kCompareFailedWithType) +
                                  static_cast<int>(type));
  }
};

}  // namespace kv739::kv

#endif  // KV739_KV_FORMAT_ANSWER_CODE_H_
