-- A Wireshark dissector for corosync 3: Kronosnet (knet), Totem, and the pmxcfs messages that they carry.
-- To print this file, run: totemviz export --wireshark
--
-- The dissector reads only unencrypted traffic. Proxmox VE encrypts its cluster traffic, so decrypt the capture first:
--   totemviz export capture.pcap --authkey authkey --pcap clear.pcap
--
-- Useful display filters:
--   totem3.since_token > 1500      tokens that took more than 1500 ms
--   totem3.rtr                     tokens that request retransmissions
--   totem3.again                   retransmitted tokens and messages
--   totem3.type == 3               join messages
--   totem3.path contains "qemu"    changes to matching files in /etc/pve
--
-- Useful plots (Statistics > I/O Graphs): MAX(totem3.since_token), SUM(totem3.rtr_list_entries), MAX(totem3.backlog)

local totem3 = Proto("totem3", "Corosync 3 Totem")

local KNET_TYPES = {[0] = "data", [0x81] = "ping", [0x82] = "pong", [0x83] = "pmtud", [0x84] = "pmtud_reply"}
local COMPRESSION_MODELS = {[0] = "none", "zlib", "lz4", "lz4hc", "lzo2", "lzma", "bzip2", "zstd"}
local TYPES = {[0] = "orf_token", "mcast", "memb_merge_detect", "memb_join", "memb_commit_token", "token_hold_cancel"}
local ENCAPSULATED = {[0] = "not applicable", "message from an old ring, retransmitted during recovery", "ordinary"}
local SIGNATURE_SIZES = {[16] = true, [20] = true, [32] = true, [48] = true, [64] = true} -- HMAC sizes of crypto_hash, in bytes
local PING_SIZE, KNET_SIZE, MCAST_SIZE, CPG_SIZE = 26, 14, 45, 184
local MAX_NODES, MAX_RTR_ENTRIES = 384, 30
local MAX_INCOMPLETE_MESSAGES = 32 -- the same limit per sender as in libknet

local dissect_totem -- declared early, because a message can encapsulate another

-- Fields

local fields = {}

local function field(kind, name, label, ...)
  fields[name] = ProtoField[kind]("totem3." .. name, label, ...)
end

field("uint8", "knet.type", "Packet type", base.HEX, KNET_TYPES)
field("uint16", "knet.host", "Sender")
field("uint8", "knet.link", "Link")
field("uint16", "knet.seq", "Sequence number")
field("uint8", "knet.model", "Compression", base.DEC, COMPRESSION_MODELS)
field("bool", "knet.bcast", "Broadcast")
field("uint8", "knet.slices", "Fragment count")
field("uint8", "knet.slice", "Fragment number")
field("uint8", "knet.channel", "Channel")
field("framenum", "knet.whole_in", "Reassembled in")
field("uint32", "knet.size", "Reassembled size")
field("bool", "encrypted", "Encrypted")

field("uint8", "type", "Type", base.DEC, TYPES)
field("uint8", "encapsulated", "Encapsulation", base.DEC, ENCAPSULATED)
field("uint32", "nodeid", "Sender")
field("uint32", "target", "Target")
field("uint32", "system_from", "Originating node")
field("string", "ring_id", "Ring ID")
field("uint64", "ring_seq", "Ring sequence number")
field("uint32", "seq", "seq")
field("uint32", "token_seq", "token_seq")
field("uint32", "aru", "aru")
field("uint32", "aru_addr", "aru_addr (node that lowered the aru)")
field("uint32", "backlog", "backlog (queued messages)")
field("uint32", "fcc", "fcc (messages sent in the last rotation)")
field("uint32", "retrans_flg", "retrans_flg")
field("uint32", "rtr_list_entries", "Retransmit requests")
field("uint32", "rtr", "Requested message")
field("string", "rtr_ring_id", "Ring of the requested message")
field("double", "since_token", "Time since the previous token (ms)")
field("bool", "again", "Retransmission")
field("uint32", "this_seqno", "this_seqno")
field("uint32", "node_id", "node_id")
field("uint32", "guarantee", "Guarantee")
field("uint32", "proc", "Candidate")
field("uint32", "failed", "Failed node")
field("uint32", "memb_index", "memb_index")
field("uint32", "addr", "Member")
field("string", "old_ring_id", "Previous ring")
field("uint32", "old_aru", "aru in the previous ring")
field("uint32", "high_delivered", "high_delivered")
field("uint32", "received_flg", "received_flg")

field("uint8", "fragmented", "fragmented (ID of the fragment that continues in the next packet)")
field("uint8", "continuation", "continuation (ID of the fragment from the previous packet)")
field("uint16", "messages", "Messages in the packet")
field("string", "service", "Service message")
field("string", "group", "CPG group")
field("uint32", "pid", "Process ID")
field("string", "pmxcfs", "pmxcfs message")
field("string", "path", "File")
field("string", "to", "New name")
field("string", "entry", "File or directory name")
field("uint32", "size", "Bytes written")
field("uint32", "offset", "Offset")
field("string", "key", "Status key")

local list = {}
for _, proto_field in pairs(fields) do list[#list + 1] = proto_field end
totem3.fields = list

local damaged = ProtoExpert.new("totem3.damaged", "Truncated or damaged", expert.group.MALFORMED, expert.severity.ERROR)
local resent = ProtoExpert.new("totem3.resent", "Retransmission", expert.group.SEQUENCE, expert.severity.NOTE)
totem3.experts = {damaged, resent}

-- State that is carried from packet to packet

local signature_size -- size of the HMAC after each packet, if packets are signed but not encrypted
local last_tokens -- by ring ID and by node: the last token's token_seq, its time, and the previous token's time
local requested -- the messages that a token has requested, by ring ID and seq
local incomplete -- the knet fragments of incomplete messages
local unfinished -- the description of each message that continues in its sender's next packet
local frame_cache -- the results of the first pass, by frame number

function totem3.init()
  signature_size, last_tokens, requested, incomplete, unfinished, frame_cache = 0, {}, {}, {}, {}, {}
end

local function get_frame_info(pinfo)
  frame_cache[pinfo.number] = frame_cache[pinfo.number] or {}
  return frame_cache[pinfo.number]
end

-- Field readers

local function add_number(tree, name, data, offset) -- Totem fields are little-endian
  local range = data(offset, 4)
  tree:add_le(fields[name], range)
  return range:le_uint()
end

local function add_numbers(tree, name, data, offset, count)
  local values = {}
  for index = 1, count do values[index] = add_number(tree, name, data, offset + 4 * (index - 1)) end
  return table.concat(values, " ")
end

local function add_ring_id(tree, name, data, offset) -- in hexadecimal, as corosync prints it
  local seq = data(offset + 4, 8):le_uint64():tohex():gsub("^0+(.)", "%1")
  local text = string.format("%x.%s", data(offset, 4):le_uint(), seq)
  tree:add(fields[name], data(offset, 12), text)
  return text
end

local function read_string(data, offset, size) -- NUL-terminated, in a field of `size` bytes
  local raw = data(offset, size):raw()
  return raw:sub(1, (raw:find("\0", 1, true) or #raw + 1) - 1)
end

local function format_aru(aru)
  return aru == 0xFFFFFFFF and "none yet" or tostring(aru)
end

-- pmxcfs messages

local DCDB_OPERATIONS = {"write", "mkdir", "delete", "rename", "create", "mtime", "unlock_request", "unlock"}
local STATE_MESSAGES = { -- the name and description of each DFSM state message
  {"sync_start", "requests each node's state of %s"}, {"state", "sends its state of %s"},
  {"update", "sends an update of %s"}, {"update_complete", "has sent all updates of %s"},
  {"verify_request", "requests a checksum of %s"}, {"verify", "sends its checksum of %s"},
}
local OPERATION_TEXTS = {
  mkdir = "creates the directory %s", delete = "deletes %s", create = "creates %s", mtime = "sets the mtime of %s",
  unlock_request = "asks whether the lock %s has expired", unlock = "releases the lock %s",
}

local function dissect_file_operation(tree, data, subtype)
  local action = DCDB_OPERATIONS[subtype]
  if subtype >= 7 then -- a 32-byte checksum, followed by the path
    local path = "/etc/pve/" .. read_string(data, 32, data:len() - 32)
    tree:add(fields.path, data(32), path)
    return OPERATION_TEXTS[action]:format(path)
  end
  local path_size, to_size = data(8, 4):le_uint(), data(12, 4):le_uint()
  local path = "/etc/pve/" .. read_string(data, 20, path_size)
  tree:add(fields.path, data(20, path_size), path)
  if action == "rename" then
    local to = "/etc/pve/" .. read_string(data, 20 + path_size, to_size)
    tree:add(fields.to, data(20 + path_size, to_size), to)
    return "renames " .. path .. " to " .. to
  elseif action ~= "write" then
    return OPERATION_TEXTS[action]:format(path)
  end
  local size, offset = add_number(tree, "size", data, 0), add_number(tree, "offset", data, 4)
  if data(16, 4):le_uint() == 1 then return "truncates " .. path .. " to " .. offset .. " bytes" end
  return "writes " .. size .. " bytes to " .. path
end

local function dissect_pmxcfs(tree, data, group)
  local type, subtype = data(0, 2):le_uint(), data(2, 2):le_uint()
  if type > 0 then
    local state, subject = STATE_MESSAGES[type], group == "pve_dcdb_v1" and "/etc/pve" or "the cluster status"
    tree:add(fields.pmxcfs, data(0, 2), state[1])
    if state[1] ~= "update" then return state[2]:format(subject) end
    local name = read_string(data, 73, data(68, 4):le_uint()) -- after a 32-byte header and 41 bytes of the entry
    tree:add(fields.entry, data(73), name)
    return state[2]:format(subject) .. ": " .. (name == "" and "the root directory" or name)
  elseif group == "pve_dcdb_v1" and DCDB_OPERATIONS[subtype] then
    tree:add(fields.pmxcfs, data(2, 2), DCDB_OPERATIONS[subtype])
    return dissect_file_operation(tree, data(24), subtype)
  elseif group == "pve_kvstore_v1" and subtype == 1 then
    local key = read_string(data, 24, 256)
    tree:add(fields.pmxcfs, data(2, 2), "update")
    tree:add(fields.key, data(24, 256), key)
    return "broadcasts its " .. key
  end
  tree:add(fields.pmxcfs, data(2, 2), subtype == 3 and "log" or "message " .. subtype)
  return subtype == 3 and "adds to the cluster log" or "pmxcfs message " .. subtype
end

-- Corosync service messages

local SERVICES = { -- the name and description of each message, by service and function ID
  [0x00000] = {"cmap_mcast", "sends its config_version"}, [0x10002] = {"shutdown", "is shutting down"},
  [0x10003] = {"reload_config", "requests a reload of corosync.conf"},
  [0x10004] = {"crypto_reconfig", "changes the key"},
  [0x20000] = {"procjoin", "adds a process to %s"}, [0x20001] = {"procleave", "removes a process from %s"},
  [0x20002] = {"joinlist", "lists its group members"}, [0x20003] = {"mcast", "sends to %s"},
  [0x20005] = {"downlist", "lists the nodes that left"},
  [0x20006] = {"partial_mcast", "sends a fragment of a large message to %s"},
  [0x50000] = {"nodeinfo", "sends its votes"}, [0x50001] = {"reconfigure", "changes votes"},
  [0x50002] = {"qdevice_reg", "registers or unregisters a QDevice"},
  [0x50004] = {"qdevice_extra_info", "updates the extra data of its QDevice"},
}
local SYNC = {
  [0] = {"barrier", "has completed this synchronization step"}, {"service_build", "lists the services to synchronize"},
}

local function dissect_service(tree, data)
  local is_sync = data(2, 2):le_uint() == 4 -- the length of the group name, which is "sync" or "a"
  local body = data(is_sync and 8 or 5)
  local id = body(0, 4):le_uint()
  local known_service = (is_sync and SYNC or SERVICES)[id] or {"opaque", "sends a message"}
  local name, action = known_service[1], known_service[2]
  tree:add(fields.service, body(0, 4), name)
  if is_sync or id < 0x20000 or id > 0x20006 or not action:find("%%s") then return action end
  local group = read_string(body, 24, body(16, 4):le_uint())
  tree:add(fields.group, body(24, #group), group)
  add_number(tree, "pid", body, id == 0x20006 and 168 or id == 0x20003 and 160 or 152)
  local start = id == 0x20003 and CPG_SIZE or id == 0x20006 and body(176, 4):le_uint() == 1 and CPG_SIZE + 16
  if start and group:find("^pve_") then return dissect_pmxcfs(tree, body(start), group) end
  return action:format(group)
end

-- Dissect a totempg packet, which holds several small messages or one fragment of a large message.
-- Only the first fragment of a large message shows its type.
local function dissect_totempg(pinfo, tree, data, sender, this_seqno)
  tree:add(fields.fragmented, data(4, 1))
  tree:add(fields.continuation, data(5, 1))
  tree:add_le(fields.messages, data(6, 2))
  local fragmented, continuation, count = data(4, 1):uint(), data(5, 1):uint(), data(6, 2):le_uint()
  local offset, actions, info = 8 + 2 * count, {}, get_frame_info(pinfo)
  for index = 1, count do
    local size, action = data(6 + 2 * index, 2):le_uint(), nil
    local piece, is_fragment = data(offset, size), index == count and fragmented > 0
    local branch = tree:add(totem3, piece, "Message " .. index .. " of " .. count)
    if index == 1 and continuation > 0 then
      info.continued = info.continued or unfinished[sender .. "." .. this_seqno - 1] or {}
      action = info.continued.action and "(continued) " .. info.continued.action or "sends a message fragment"
      if info.continued.path then branch:add(fields.path, piece, info.continued.path) end
    else
      local ok, result = pcall(dissect_service, branch, piece)
      action = ok and result or is_fragment and "starts a fragmented message" or "sends an undecodable message"
    end
    branch:append_text(": " .. action)
    if is_fragment and not pinfo.visited then
      unfinished[sender .. "." .. this_seqno] = index == 1 and continuation > 0 and info.continued
        or {action = action, path = action:match("/etc/pve/.*")}
    end
    actions[index <= 3 and index or 4] = index <= 3 and action or "and " .. count - 3 .. " more"
    offset = offset + size
  end
  return table.concat(actions, ", ")
end

-- The six Totem message types

-- Measure the time since this ring's token, or the last token of the node's previous ring, was passed.
local function time_token(pinfo, tree, id, node, token_seq)
  local info = get_frame_info(pinfo)
  if not pinfo.visited then
    local time, last = pinfo.rel_ts, last_tokens[id] or last_tokens[node]
    local is_same = last and last_tokens[id] and last.token_seq == token_seq
    local before = is_same and last.before or not is_same and last and last.time
    info.since = before and (time - before) * 1000
    info.is_retransmit = is_same and time - last.time > 0.02 -- an earlier repeat is the same datagram, captured twice
    if not is_same then last_tokens[id] = {token_seq = token_seq, time = time, before = before} end
    last_tokens[node] = last_tokens[id]
  end
  if info.since then tree:add(fields.since_token, info.since):set_generated() end
  return info
end

local function mark_retransmitted(tree)
  tree:add(fields.again, true):set_generated()
  tree:add_proto_expert_info(resent)
end

local function dissect_token(pinfo, tree, data, node, target)
  local seq, token_seq = add_number(tree, "seq", data, 13), add_number(tree, "token_seq", data, 17)
  local aru = add_number(tree, "aru", data, 21)
  add_number(tree, "aru_addr", data, 25)
  local id = add_ring_id(tree, "ring_id", data, 29)
  add_number(tree, "backlog", data, 41)
  add_number(tree, "fcc", data, 45)
  add_number(tree, "retrans_flg", data, 49)
  local count, rtr_seqs = add_number(tree, "rtr_list_entries", data, 53), {}
  for index = 1, math.min(count, MAX_RTR_ENTRIES) do
    local offset = 41 + 16 * index
    local rtr_ring = add_ring_id(tree, "rtr_ring_id", data, offset)
    rtr_seqs[index] = add_number(tree, "rtr", data, offset + 12)
    if not pinfo.visited then requested[rtr_ring .. "/" .. rtr_seqs[index]] = true end
  end
  local info, summary = time_token(pinfo, tree, id, node, token_seq), "Node %d passes the token to node %d"
  if info.is_retransmit then
    mark_retransmitted(tree)
    summary = "Node %d retransmits the token to node %d"
  end
  summary = summary:format(node, target)
  if info.since then summary = summary .. (" after %.1f ms"):format(info.since) end
  summary = summary .. (": ring %s, seq %d, aru %s"):format(id, seq, format_aru(aru))
  return count > 0 and summary .. ", requests " .. table.concat(rtr_seqs, " ") or summary
end

local function dissect_mcast(pinfo, tree, data, node, _, host)
  local from, seq = add_number(tree, "system_from", data, 13), add_number(tree, "seq", data, 17)
  local this_seqno = add_number(tree, "this_seqno", data, 21)
  local id = add_ring_id(tree, "ring_id", data, 25)
  add_number(tree, "node_id", data, 37)
  add_number(tree, "guarantee", data, 41)
  local info = get_frame_info(pinfo)
  if not pinfo.visited then info[id] = requested[id .. "/" .. seq] or host and host ~= from end
  if info[id] then mark_retransmitted(tree) end
  local suffix = (" (message %d of ring %s%s)"):format(seq, id, info[id] and ", retransmitted" or "")
  if data(4, 1):uint() == 1 then
    local branch = tree:add(totem3, data(MCAST_SIZE), "Message from an old ring")
    return "Node " .. from .. " resends in recovery: " .. dissect_totem(pinfo, branch, data(MCAST_SIZE)) .. suffix
  end
  return "Node " .. from .. " " .. dissect_totempg(pinfo, tree, data(MCAST_SIZE), from, this_seqno) .. suffix
end

local function dissect_merge_detect(_, tree, data)
  local from = add_number(tree, "system_from", data, 13)
  return "Node " .. from .. " sends a merge detect message for ring " .. add_ring_id(tree, "ring_id", data, 17)
end

local function dissect_join(_, tree, data, node)
  local from = add_number(tree, "system_from", data, 13)
  local candidates, failed_count = data(17, 4):le_uint(), data(21, 4):le_uint()
  tree:add_le(fields.ring_seq, data(25, 8))
  assert(candidates <= MAX_NODES and failed_count <= MAX_NODES)
  local proc = add_numbers(tree, "proc", data, 33, candidates)
  local failed = add_numbers(tree, "failed", data, 33 + 4 * candidates, failed_count)
  if node == 0 then return "Node " .. from .. " leaves the ring; remaining nodes: " .. proc end
  local summary = "Node " .. from .. " sends a join message with candidates " .. proc
  return failed_count > 0 and summary .. ", and failed nodes " .. failed or summary
end

local function dissect_commit_token(_, tree, data, node, target)
  add_number(tree, "token_seq", data, 13)
  local id = add_ring_id(tree, "ring_id", data, 17)
  add_number(tree, "retrans_flg", data, 29)
  add_number(tree, "memb_index", data, 33)
  local count = data(37, 4):le_uint()
  assert(count <= MAX_NODES)
  local members = add_numbers(tree, "addr", data, 41, count)
  for index = 1, count do
    local offset = 41 + 4 * count + 24 * (index - 1)
    add_ring_id(tree, "old_ring_id", data, offset)
    add_number(tree, "old_aru", data, offset + 12)
    add_number(tree, "high_delivered", data, offset + 16)
    add_number(tree, "received_flg", data, offset + 20)
  end
  return ("Node %d passes the commit token to node %d: ring %s, members %s"):format(node, target, id, members)
end

local function dissect_hold_cancel(_, tree, data, node)
  return "Node " .. node .. " cancels the token hold in ring "
    .. add_ring_id(tree, "ring_id", data, 13)
end

local DISSECTORS = {
  [0] = dissect_token, dissect_mcast, dissect_merge_detect, dissect_join, dissect_commit_token, dissect_hold_cancel,
}

local function is_totem(data)
  return data:len() >= 13 and data(0, 3):uint() == 0x70C003 and data(3, 1):uint() <= 5
end

function dissect_totem(pinfo, tree, data, host)
  tree:add(fields.type, data(3, 1))
  tree:add(fields.encapsulated, data(4, 1))
  local node, target = add_number(tree, "nodeid", data, 5), add_number(tree, "target", data, 9)
  local type = data(3, 1):uint()
  local ok, summary = pcall(DISSECTORS[type], pinfo, tree, data, node, target, host)
  if ok then return summary end
  tree:add_proto_expert_info(damaged)
  return TYPES[type] .. " from node " .. node .. ", truncated or damaged"
end

-- knet packets

local function is_knet(data)
  local size = data:len()
  if size < 9 or data(0, 1):uint() ~= 1 or data(5, 1):uint() ~= 0 then return false end
  local type = data(1, 1):uint()
  if type == 0x81 or type == 0x82 then return size == PING_SIZE or SIGNATURE_SIZES[size - PING_SIZE] or false end
  if type == 0 then return size > KNET_SIZE and data(9, 1):uint() == 0 and data(13, 1):uint() == 0 end
  return KNET_TYPES[type] ~= nil
end

-- Collect the knet fragments of a large message, and reassemble the message when the last fragment arrives.
local function reassemble(pinfo, data, host, seq, count, fragment)
  local info = get_frame_info(pinfo)
  if pinfo.visited then return info end
  local key = table.concat({tostring(pinfo.src), tostring(pinfo.dst), host, seq % MAX_INCOMPLETE_MESSAGES}, " ")
  local partial, bytes = incomplete[key], data:raw()
  if not partial or partial.seq ~= seq or partial[fragment] and partial[fragment] ~= bytes then
    partial = {seq = seq, missing = count, packets = {}}
    incomplete[key] = partial
  end
  if not partial[fragment] then partial.missing = partial.missing - 1 end
  partial[fragment] = bytes
  partial.packets[#partial.packets + 1] = info
  if partial.missing == 0 then
    for _, packet in ipairs(partial.packets) do packet.reassembled_in = pinfo.number end
    info.reassembled = table.concat(partial)
    incomplete[key] = nil
  end
  return info
end

local function dissect_knet_data(pinfo, tree, branch, data, host)
  local seq, model, count, fragment = data(6, 2):uint(), data(8, 1):uint(), data(11, 1):uint(), data(12, 1):uint()
  branch:add(fields["knet.seq"], data(6, 2))
  branch:add(fields["knet.model"], data(8, 1))
  branch:add(fields["knet.bcast"], data(10, 1))
  branch:add(fields["knet.slices"], data(11, 1))
  branch:add(fields["knet.slice"], data(12, 1))
  branch:add(fields["knet.channel"], data(13, 1))
  local message = data(KNET_SIZE)
  if count > 1 then
    local info = reassemble(pinfo, message, host, seq, count, fragment)
    if info.reassembled_in then branch:add(fields["knet.whole_in"], info.reassembled_in):set_generated() end
    if not info.reassembled then
      return ("Node %d sends fragment %d of %d of a large message"):format(host, fragment, count)
    end
    message = ByteArray.new(info.reassembled, true):tvb("Reassembled")()
    branch:add(fields["knet.size"], message, message:len()):set_generated()
  end
  if model > 0 then
    local summary = ("Node %d sends a message, compressed with %s"):format(host, COMPRESSION_MODELS[model] or model)
    return count > 1 and summary or summary .. "; totemviz replay FILE can decode it"
  elseif not is_totem(message) then
    return "Node " .. host .. " sends data that isn't a Totem message"
  end
  return dissect_totem(pinfo, tree:add(totem3, message, "Totem"), message, host)
end

local CONTROL_TEXTS = {
  [0x81] = "Node %d sends a ping on link %d", [0x82] = "Node %d sends a pong on link %d",
  [0x83] = "Node %d probes the path MTU on link %d", [0x84] = "Node %d answers an MTU probe on link %d",
}

local function dissect_knet(pinfo, tree, data)
  local type, host, size = data(1, 1):uint(), data(2, 2):uint(), data:len()
  if (type == 0x81 or type == 0x82) and size > PING_SIZE then signature_size = size - PING_SIZE end
  local branch = tree:add(totem3, data(0, type == 0 and KNET_SIZE or size), "Kronosnet")
  branch:add(fields["knet.type"], data(1, 1))
  branch:add(fields["knet.host"], data(2, 2))
  if type == 0 then return dissect_knet_data(pinfo, tree, branch, data(0, size - signature_size), host) end
  branch:add(fields["knet.link"], data(6, 1))
  return CONTROL_TEXTS[type]:format(host, data(6, 1):uint())
end

function totem3.dissector(buffer, pinfo, root)
  local data = buffer()
  local tree = root:add(totem3, data)
  pinfo.cols.protocol = "Totem"
  if is_totem(data) then
    pinfo.cols.info = dissect_totem(pinfo, tree, data)
  elseif is_knet(data) then
    pinfo.cols.info = dissect_knet(pinfo, tree, data)
  else
    local summary = "Encrypted. To decrypt it, run: totemviz export FILE --authkey authkey --pcap clear.pcap"
    tree:add(fields.encrypted, true):set_generated()
    tree:append_text(": " .. summary)
    pinfo.cols.info = summary
  end
  return buffer:len()
end

-- Links 0 to 7 use these ports by default. The heuristic below detects clusters that set another mcastport.
for port = 5405, 5412 do DissectorTable.get("udp.port"):add(port, totem3) end

totem3:register_heuristic("udp", function(buffer, pinfo, root)
  local data = buffer()
  if not (is_totem(data) or is_knet(data) and (data:len() == PING_SIZE or is_totem(data(KNET_SIZE)))) then return false end
  pinfo.conversation = totem3
  totem3.dissector(buffer, pinfo, root)
  return true
end)
