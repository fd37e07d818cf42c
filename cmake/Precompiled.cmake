# Precompiled headers of other projects, for the developers' builds with clang. gcc gains
# nothing from them, because it does not keep instantiated templates. The presets without
# them (lint, no-unity, production) find missing includes.
#
# target_precompile_headers() is not used: its files contain the path of the checkout, so
# checkouts could not share a compiler cache.
set(KV739_PRECOMPILED_HEADERS
  algorithm array atomic chrono condition_variable deque filesystem fstream functional future map
  memory mutex optional random set string thread variant vector
  absl/algorithm/container.h absl/container/flat_hash_map.h absl/container/flat_hash_set.h
  absl/container/inlined_vector.h absl/functional/any_invocable.h absl/functional/function_ref.h
  absl/status/statusor.h absl/strings/str_cat.h absl/strings/str_format.h absl/strings/str_join.h
  absl/strings/str_split.h absl/synchronization/mutex.h absl/time/time.h
  google/protobuf/generated_message_reflection.h google/protobuf/message.h
  google/protobuf/unknown_field_set.h grpcpp/grpcpp.h gmock/gmock.h nlohmann/json.hpp)

# Call it when all targets are defined.
function(kv739_precompile_headers)
  list(TRANSFORM KV739_PRECOMPILED_HEADERS PREPEND --include= OUTPUT_VARIABLE includes)
  get_directory_property(options COMPILE_OPTIONS)
  foreach(kind exceptions no-exceptions)
    add_custom_command(OUTPUT ${kind}.pch DEPFILE ${kind}.pch.d
      COMMAND ${CMAKE_CXX_COMPILER_LAUNCHER} ${CMAKE_CXX_COMPILER} -std=c++${CMAKE_CXX_STANDARD} -O2 -fPIC -f${kind}
        ${options} -fpch-instantiate-templates -Xclang -fno-pch-timestamp ${includes}
        -MD -MF ${kind}.pch.d -o ${kind}.pch -c -x c++-header /usr/include/features.h
      COMMAND_EXPAND_LISTS VERBATIM)
    add_custom_target(kv739_${kind}_pch DEPENDS ${kind}.pch)
  endforeach()
  get_property(targets GLOBAL PROPERTY KV739_TARGETS)
  list(REMOVE_DUPLICATES targets)
  foreach(target ${targets})
    get_target_property(no_exceptions ${target} KV739_NO_EXCEPTIONS)
    set(kind exceptions)
    if(no_exceptions)
      set(kind no-exceptions)
    endif()
    # Validation would require one file for each optimization level and visibility.
    target_compile_options(${target} PRIVATE
      "$<$<COMPILE_LANGUAGE:CXX>:SHELL:-include-pch ${kind}.pch -Xclang -fno-validate-pch>")
    add_dependencies(${target} kv739_${kind}_pch)
  endforeach()
endfunction()
