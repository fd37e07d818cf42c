# lib739kv as a part of somebody else's build: that build's flags, compiler
# launcher and linker hold, and its warnings are not errors. Of the toolchain
# only the functions are taken, without what it sets for everything.
function(kv739_toolchain_functions)
  include(Toolchain)
endfunction()
get_directory_property(kv739_compile_options COMPILE_OPTIONS)
get_directory_property(kv739_link_options LINK_OPTIONS)
kv739_toolchain_functions()
set(KV739_QUICK_BUILD 0)
set_directory_properties(PROPERTIES COMPILE_OPTIONS "${kv739_compile_options}"
  LINK_OPTIONS "${kv739_link_options}")

function(kv739_warnings target)
  target_compile_options(${target} PRIVATE ${KV739_ABSEIL_OPTIONS})
  target_include_directories(${target} PUBLIC ${PROJECT_SOURCE_DIR})
endfunction()
