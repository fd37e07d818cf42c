// Answer::code, which also says whether the answer's old value is a hash: the
// byte that holds it has no bit left for that. The root of a collection is
// never an old value.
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

  static AnswerCode Of(ApplyCode stored) {
    if (stored == kOkWithHash) return {ApplyCode::kOk, ValueType::kHash};
    if (stored != kCompareFailedWithHash) return {stored};
    return {ApplyCode::kCompareFailed, ValueType::kHash};
  }
  // No other code comes with an old value.
  ApplyCode Stored() const {
    if (type != ValueType::kHash) return code;
    return code == ApplyCode::kOk ? kOkWithHash : kCompareFailedWithHash;
  }
};

}  // namespace kv739::kv

#endif  // KV739_KV_FORMAT_ANSWER_CODE_H_
