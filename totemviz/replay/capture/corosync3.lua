-- Corosync 3 for Wireshark: kronosnet, Totem, and what pmxcfs says through them. Printed by: totemviz replay --wireshark
--
-- It reads what is in the clear: files that totemviz writes with --pcap, and rings without encryption. That of Proxmox VE
-- encrypts; then: totemviz replay capture.pcap --authkey authkey --pcap clear.pcap
--
-- Worth filtering: totem3.since_token > 1500 (ms)   totem3.rtr   totem3.again   totem3.type == 3   totem3.path contains "qemu"
-- Worth plotting (Statistics, I/O Graphs): MAX(totem3.since_token), SUM(totem3.rtr_list_entries), MAX(totem3.backlog)

local totem3 = Proto("totem3", "Corosync 3 Totem")

local KNET_TYPES = {[0] = "data", [0x81] = "ping", [0x82] = "pong", [0x83] = "pmtud", [0x84] = "pmtud_reply"}
local MODELS = {[0] = "none", "zlib", "lz4", "lz4hc", "lzo2", "lzma", "bzip2", "zstd"}
local TYPES = {[0] = "orf_token", "mcast", "memb_merge_detect", "memb_join", "memb_commit_token", "token_hold_cancel"}
local ENCAPSULATED = {[0] = "not a message", "a message of an old ring, sent again in recovery", "ordinary"}
local SIGNATURES = {[16] = true, [20] = true, [32] = true, [48] = true, [64] = true} -- bytes of crypto_hash
local PING_SIZE, KNET_SIZE, MCAST_SIZE, CPG_SIZE = 26, 14, 45, 184
local NODES_MAX, ASKED_MAX = 384, 30
local HALF_MESSAGES = 32 -- as many as libknet keeps of a sender

local totem -- reads a message; one may carry another

-- ------------------------------------------------------------------------------------------------------------- fields

local fields = {}

local function field(kind, name, words, ...)
  fields[name] = ProtoField[kind]("totem3." .. name, words, ...)
end

field("uint8", "knet.type", "Packet", base.HEX, KNET_TYPES)
field("uint16", "knet.host", "Sent by node")
field("uint8", "knet.link", "Link")
field("uint16", "knet.seq", "Packet number")
field("uint8", "knet.model", "Compression", base.DEC, MODELS)
field("bool", "knet.bcast", "To all nodes")
field("uint8", "knet.slices", "Slices of the message")
field("uint8", "knet.slice", "Slice")
field("uint8", "knet.channel", "Channel")
field("framenum", "knet.whole_in", "Put together in")
field("uint32", "knet.size", "Size of the put together message")
field("bool", "encrypted", "Encrypted")

field("uint8", "type", "Type", base.DEC, TYPES)
field("uint8", "encapsulated", "Carries", base.DEC, ENCAPSULATED)
field("uint32", "nodeid", "Sender")
field("uint32", "target", "Target")
field("uint32", "system_from", "Made by node")
field("string", "ring_id", "Ring id")
field("uint64", "ring_seq", "Ring seq")
field("uint32", "seq", "seq")
field("uint32", "token_seq", "token_seq")
field("uint32", "aru", "aru")
field("uint32", "aru_addr", "aru_addr: who holds the aru back")
field("uint32", "backlog", "backlog: messages that wait")
field("uint32", "fcc", "fcc: messages of the last rotation")
field("uint32", "retrans_flg", "retrans_flg")
field("uint32", "rtr_list_entries", "Messages asked for")
field("uint32", "rtr", "Asks for message")
field("string", "rtr_ring_id", "of ring")
field("double", "since_token", "Time since the token was last passed on (ms)")
field("bool", "again", "Sent again")
field("uint32", "this_seqno", "this_seqno")
field("uint32", "node_id", "node_id")
field("uint32", "guarantee", "Guarantee")
field("uint32", "proc", "Candidate")
field("uint32", "failed", "Given up")
field("uint32", "memb_index", "memb_index")
field("uint32", "addr", "Member")
field("string", "old_ring_id", "Its old ring")
field("uint32", "old_aru", "Its aru there")
field("uint32", "high_delivered", "high_delivered")
field("uint32", "received_flg", "received_flg")

field("uint8", "fragmented", "fragmented: id of the part that goes on in the next packet")
field("uint8", "continuation", "continuation: id of the part that the packet before began")
field("uint16", "messages", "Messages in the packet")
field("string", "service", "Service message")
field("string", "group", "CPG group")
field("uint32", "pid", "Process")
field("string", "pmxcfs", "pmxcfs message")
field("string", "path", "File")
field("string", "to", "New name")
field("string", "entry", "Name of file or folder")
field("uint32", "size", "Bytes written")
field("uint32", "offset", "At byte")
field("string", "key", "Status key")

local list = {}
for _, one in pairs(fields) do list[#list + 1] = one end
totem3.fields = list

local damaged = ProtoExpert.new("totem3.damaged", "Cut or damaged", expert.group.MALFORMED, expert.severity.ERROR)
local resent = ProtoExpert.new("totem3.resent", "Sent again", expert.group.SEQUENCE, expert.severity.NOTE)
totem3.experts = {damaged, resent}

-- --------------------------------------------------------------------- what is remembered of the packets before a packet

local signature_size -- bytes behind each packet if only crypto_hash is set
local turned         -- by ring id, and by node: its last token, as {token_seq, when it was first seen, when the one before}
local asked          -- messages that a token has asked for, by ring id and seq
local slices         -- of messages that are not whole yet
local unfinished     -- what a message does that goes on in its sender's next packet
local known          -- by number of packet: what was found when it was first read

function totem3.init()
  signature_size, turned, asked, slices, unfinished, known = 0, {}, {}, {}, {}, {}
end

local function known_of(pinfo)
  known[pinfo.number] = known[pinfo.number] or {}
  return known[pinfo.number]
end

-- ------------------------------------------------------------------------------------------------------------- reading

local function number(tree, name, data, offset) -- all of Totem is little endian
  local range = data(offset, 4)
  tree:add_le(fields[name], range)
  return range:le_uint()
end

local function numbers(tree, name, data, offset, count)
  local found = {}
  for index = 1, count do found[index] = number(tree, name, data, offset + 4 * (index - 1)) end
  return table.concat(found, " ")
end

local function ring(tree, name, data, offset) -- as corosync prints it: both halves in hexadecimal
  local seq = data(offset + 4, 8):le_uint64():tohex():gsub("^0+(.)", "%1")
  local text = string.format("%x.%s", data(offset, 4):le_uint(), seq)
  tree:add(fields[name], data(offset, 12), text)
  return text
end

local function text(data, offset, size) -- up to its first NUL; `size`: the room it has
  local raw = data(offset, size):raw()
  return raw:sub(1, (raw:find("\0", 1, true) or #raw + 1) - 1)
end

local function aru_text(aru)
  return aru == 0xFFFFFFFF and "none yet" or tostring(aru)
end

-- --------------------------------------------------------------------------------------- what is in a message: pmxcfs

local WRITES = {"write", "mkdir", "delete", "rename", "create", "mtime", "unlock_request", "unlock"}
local STATES = { -- what the state machines of all pmxcfs say to each other, and what that means
  {"sync_start", "asks for everybody's state of %s"}, {"state", "tells its state of %s"},
  {"update", "sends others what they lack of %s"}, {"update_complete", "has sent others all that they lack of %s"},
  {"verify_request", "asks for a checksum of %s"}, {"verify", "tells its checksum of %s"},
}
local DOES = {
  mkdir = "makes the folder %s", delete = "deletes %s", create = "creates %s", mtime = "sets the time of %s",
  unlock_request = "asks whether the lock %s is too old", unlock = "frees the lock %s",
}

local function file(tree, data, subtype)
  local does = WRITES[subtype]
  if subtype >= 7 then -- 32 bytes of a checksum, and the path
    local path = "/etc/pve/" .. text(data, 32, data:len() - 32)
    tree:add(fields.path, data(32), path)
    return DOES[does]:format(path)
  end
  local path_size, to_size = data(8, 4):le_uint(), data(12, 4):le_uint()
  local path = "/etc/pve/" .. text(data, 20, path_size)
  tree:add(fields.path, data(20, path_size), path)
  if does == "rename" then
    local to = "/etc/pve/" .. text(data, 20 + path_size, to_size)
    tree:add(fields.to, data(20 + path_size, to_size), to)
    return "renames " .. path .. " to " .. to
  elseif does ~= "write" then
    return DOES[does]:format(path)
  end
  local size, offset = number(tree, "size", data, 0), number(tree, "offset", data, 4)
  if data(16, 4):le_uint() == 1 then return "cuts " .. path .. " to " .. offset .. " bytes" end
  return "writes " .. size .. " bytes to " .. path
end

local function pmxcfs(tree, data, group)
  local type, subtype = data(0, 2):le_uint(), data(2, 2):le_uint()
  if type > 0 then
    local state, what = STATES[type], group == "pve_dcdb_v1" and "/etc/pve" or "the status"
    tree:add(fields.pmxcfs, data(0, 2), state[1])
    if state[1] ~= "update" then return state[2]:format(what) end
    local name = text(data, 73, data(68, 4):le_uint()) -- behind 32 bytes of header and 41 of the entry
    tree:add(fields.entry, data(73), name)
    return state[2]:format(what) .. ": " .. (name == "" and "its root" or name)
  elseif group == "pve_dcdb_v1" and WRITES[subtype] then
    tree:add(fields.pmxcfs, data(2, 2), WRITES[subtype])
    return file(tree, data(24), subtype)
  elseif group == "pve_kvstore_v1" and subtype == 1 then
    local key = text(data, 24, 256)
    tree:add(fields.pmxcfs, data(2, 2), "update")
    tree:add(fields.key, data(24, 256), key)
    return "tells its " .. key
  end
  tree:add(fields.pmxcfs, data(2, 2), subtype == 3 and "log" or "message " .. subtype)
  return subtype == 3 and "adds to the cluster log" or "pmxcfs message " .. subtype
end

-- ------------------------------------------------------------------------------------ what is in a message: corosync

local SERVICES = { -- service and function: its name, and what its sender does
  [0x00000] = {"cmap_mcast", "tells its config_version"}, [0x10002] = {"shutdown", "is being stopped"},
  [0x10003] = {"reload_config", "wants corosync.conf read again"}, [0x10004] = {"crypto_reconfig", "changes the key"},
  [0x20000] = {"procjoin", "has a process that joins %s"}, [0x20001] = {"procleave", "has a process that leaves %s"},
  [0x20002] = {"joinlist", "tells which processes it has in which groups"}, [0x20003] = {"mcast", "sends to %s"},
  [0x20005] = {"downlist", "tells who left"}, [0x20006] = {"partial_mcast", "sends a part of a large message to %s"},
  [0x50000] = {"nodeinfo", "tells its votes"}, [0x50001] = {"reconfigure", "changes votes"},
  [0x50002] = {"qdevice_reg", "has a quorum device that comes or goes"},
}
local SYNC = {[0] = {"barrier", "is ready with this step of sync"}, {"service_build", "tells what it has to sync"}}

local function service(tree, data)
  local is_sync = data(2, 2):le_uint() == 4 -- the size of the group's name: sync or a
  local body = data(is_sync and 8 or 5)
  local id = body(0, 4):le_uint()
  local known_service = (is_sync and SYNC or SERVICES)[id] or {"opaque", "sends a message"}
  local name, does = known_service[1], known_service[2]
  tree:add(fields.service, body(0, 4), name)
  if is_sync or id < 0x20000 or id > 0x20006 or not does:find("%%s") then return does end
  local group = text(body, 24, body(16, 4):le_uint())
  tree:add(fields.group, body(24, #group), group)
  number(tree, "pid", body, id == 0x20006 and 168 or id == 0x20003 and 160 or 152)
  local start = id == 0x20003 and CPG_SIZE or id == 0x20006 and body(176, 4):le_uint() == 1 and CPG_SIZE + 16
  if start and group:find("^pve_") then return pmxcfs(tree, body(start), group) end
  return does:format(group)
end

-- totempg: many small messages in one packet, one large message in many. Of a large one the first part says what it is.
local function packed(pinfo, tree, data, sender, this_seqno)
  tree:add(fields.fragmented, data(4, 1))
  tree:add(fields.continuation, data(5, 1))
  tree:add_le(fields.messages, data(6, 2))
  local fragmented, continuation, count = data(4, 1):uint(), data(5, 1):uint(), data(6, 2):le_uint()
  local offset, said, now = 8 + 2 * count, {}, known_of(pinfo)
  for index = 1, count do
    local size, does = data(6 + 2 * index, 2):le_uint(), nil
    local piece, is_part = data(offset, size), index == count and fragmented > 0
    local branch = tree:add(totem3, piece, "Message " .. index .. " of " .. count)
    if index == 1 and continuation > 0 then
      now.goes_on = now.goes_on or unfinished[sender .. "." .. this_seqno - 1] or {}
      does = now.goes_on.does and "goes on: " .. now.goes_on.does or "sends more of a message"
      if now.goes_on.path then branch:add(fields.path, piece, now.goes_on.path) end
    else
      local fine, what = pcall(service, branch, piece)
      does = fine and what or is_part and "begins a message" or "sends what cannot be read"
    end
    branch:append_text(": " .. does)
    if is_part and not pinfo.visited then
      unfinished[sender .. "." .. this_seqno] = index == 1 and continuation > 0 and now.goes_on
        or {does = does, path = does:match("/etc/pve/.*")}
    end
    said[index <= 3 and index or 4] = index <= 3 and does or "and " .. count - 3 .. " more"
    offset = offset + size
  end
  return table.concat(said, ", ")
end

-- -------------------------------------------------------------------------------------------- the six messages of Totem

-- How long the token needed to come this far: since it, or the last of the ring before, was passed on.
local function turn(pinfo, tree, id, node, token_seq)
  local now = known_of(pinfo)
  if not pinfo.visited then
    local time, last = pinfo.rel_ts, turned[id] or turned[node]
    local is_same = last and turned[id] and last.token_seq == token_seq
    local before = is_same and last.before or not is_same and last and last.time
    now.since = before and (time - before) * 1000
    now.again = is_same and time - last.time > 0.02 -- sooner it is the same datagram, captured twice
    if not is_same then turned[id] = {token_seq = token_seq, time = time, before = before} end
    turned[node] = turned[id]
  end
  if now.since then tree:add(fields.since_token, now.since):set_generated() end
  return now
end

local function again(tree)
  tree:add(fields.again, true):set_generated()
  tree:add_proto_expert_info(resent)
end

local function orf_token(pinfo, tree, data, node, target)
  local seq, token_seq = number(tree, "seq", data, 13), number(tree, "token_seq", data, 17)
  local aru = number(tree, "aru", data, 21)
  number(tree, "aru_addr", data, 25)
  local id = ring(tree, "ring_id", data, 29)
  number(tree, "backlog", data, 41)
  number(tree, "fcc", data, 45)
  number(tree, "retrans_flg", data, 49)
  local count, wanted = number(tree, "rtr_list_entries", data, 53), {}
  for index = 1, math.min(count, ASKED_MAX) do
    local offset = 41 + 16 * index
    local of = ring(tree, "rtr_ring_id", data, offset)
    wanted[index] = number(tree, "rtr", data, offset + 12)
    if not pinfo.visited then asked[of .. "/" .. wanted[index]] = true end
  end
  local now, words = turn(pinfo, tree, id, node, token_seq), "Node %d passes the token to node %d"
  if now.again then
    again(tree)
    words = "Node %d sends the token to node %d again"
  end
  words = words:format(node, target)
  if now.since then words = words .. (" after %.1f ms"):format(now.since) end
  words = words .. (": ring %s, seq %d, aru %s"):format(id, seq, aru_text(aru))
  return count > 0 and words .. ", asks for " .. table.concat(wanted, " ") or words
end

local function mcast(pinfo, tree, data, node, _, host)
  local from, seq = number(tree, "system_from", data, 13), number(tree, "seq", data, 17)
  local this_seqno = number(tree, "this_seqno", data, 21)
  local id = ring(tree, "ring_id", data, 25)
  number(tree, "node_id", data, 37)
  number(tree, "guarantee", data, 41)
  local now = known_of(pinfo)
  if not pinfo.visited then now[id] = asked[id .. "/" .. seq] or host and host ~= from end
  if now[id] then again(tree) end
  local place = (" (message %d of ring %s%s)"):format(seq, id, now[id] and ", sent again" or "")
  if data(4, 1):uint() == 1 then
    local branch = tree:add(totem3, data(MCAST_SIZE), "A message of an old ring")
    return "Node " .. from .. " sends again in recovery: " .. totem(pinfo, branch, data(MCAST_SIZE)) .. place
  end
  return "Node " .. from .. " " .. packed(pinfo, tree, data(MCAST_SIZE), from, this_seqno) .. place
end

local function merge_detect(_, tree, data)
  local from = number(tree, "system_from", data, 13)
  return "Node " .. from .. " asks whether there is another ring than " .. ring(tree, "ring_id", data, 17)
end

local function join(_, tree, data, node)
  local from = number(tree, "system_from", data, 13)
  local candidates, given_up = data(17, 4):le_uint(), data(21, 4):le_uint()
  tree:add_le(fields.ring_seq, data(25, 8))
  assert(candidates <= NODES_MAX and given_up <= NODES_MAX)
  local proc = numbers(tree, "proc", data, 33, candidates)
  local failed = numbers(tree, "failed", data, 33 + 4 * candidates, given_up)
  if node == 0 then return "Node " .. from .. " leaves the ring; there remain " .. proc end
  local words = "Node " .. from .. " looks for members: " .. proc
  return given_up > 0 and words .. ", has given up " .. failed or words
end

local function commit_token(_, tree, data, node, target)
  number(tree, "token_seq", data, 13)
  local id = ring(tree, "ring_id", data, 17)
  number(tree, "retrans_flg", data, 29)
  number(tree, "memb_index", data, 33)
  local count = data(37, 4):le_uint()
  assert(count <= NODES_MAX)
  local members = numbers(tree, "addr", data, 41, count)
  for index = 1, count do
    local offset = 41 + 4 * count + 24 * (index - 1)
    ring(tree, "old_ring_id", data, offset)
    number(tree, "old_aru", data, offset + 12)
    number(tree, "high_delivered", data, offset + 16)
    number(tree, "received_flg", data, offset + 20)
  end
  return ("Node %d passes the commit token to node %d: ring %s of %s"):format(node, target, id, members)
end

local function hold_cancel(_, tree, data, node)
  return "Node " .. node .. " has something to send: no hold of the token in ring " .. ring(tree, "ring_id", data, 13)
end

local READERS = {[0] = orf_token, mcast, merge_detect, join, commit_token, hold_cancel}

local function is_totem(data)
  return data:len() >= 13 and data(0, 3):uint() == 0x70C003 and data(3, 1):uint() <= 5
end

function totem(pinfo, tree, data, host)
  tree:add(fields.type, data(3, 1))
  tree:add(fields.encapsulated, data(4, 1))
  local node, target = number(tree, "nodeid", data, 5), number(tree, "target", data, 9)
  local type = data(3, 1):uint()
  local fine, words = pcall(READERS[type], pinfo, tree, data, node, target, host)
  if fine then return words end
  tree:add_proto_expert_info(damaged)
  return TYPES[type] .. " of node " .. node .. ", cut or damaged"
end

-- ----------------------------------------------------------------------------------------------- knet, and what it packs

local function is_knet(data)
  local size = data:len()
  if size < 9 or data(0, 1):uint() ~= 1 or data(5, 1):uint() ~= 0 then return false end
  local type = data(1, 1):uint()
  if type == 0x81 or type == 0x82 then return size == PING_SIZE or SIGNATURES[size - PING_SIZE] or false end
  if type == 0 then return size > KNET_SIZE and data(9, 1):uint() == 0 and data(13, 1):uint() == 0 end
  return KNET_TYPES[type] ~= nil
end

-- The slices of a large message come as packets of their own: with the last of them they are put together.
local function joined(pinfo, data, host, seq, count, slice)
  local now = known_of(pinfo)
  if pinfo.visited then return now end
  local key = table.concat({tostring(pinfo.src), tostring(pinfo.dst), host, seq % HALF_MESSAGES}, " ")
  local half, bytes = slices[key], data:raw()
  if not half or half.seq ~= seq or half[slice] and half[slice] ~= bytes then
    half = {seq = seq, missing = count, packets = {}}
    slices[key] = half
  end
  if not half[slice] then half.missing = half.missing - 1 end
  half[slice] = bytes
  half.packets[#half.packets + 1] = now
  if half.missing == 0 then
    for _, packet in ipairs(half.packets) do packet.whole_in = pinfo.number end
    now.whole = table.concat(half)
    slices[key] = nil
  end
  return now
end

local function knet_data(pinfo, tree, branch, data, host)
  local seq, model, count, slice = data(6, 2):uint(), data(8, 1):uint(), data(11, 1):uint(), data(12, 1):uint()
  branch:add(fields["knet.seq"], data(6, 2))
  branch:add(fields["knet.model"], data(8, 1))
  branch:add(fields["knet.bcast"], data(10, 1))
  branch:add(fields["knet.slices"], data(11, 1))
  branch:add(fields["knet.slice"], data(12, 1))
  branch:add(fields["knet.channel"], data(13, 1))
  local message = data(KNET_SIZE)
  if count > 1 then
    local now = joined(pinfo, message, host, seq, count, slice)
    if now.whole_in then branch:add(fields["knet.whole_in"], now.whole_in):set_generated() end
    if not now.whole then return ("Node %d sends part %d of %d of a large message"):format(host, slice, count) end
    message = ByteArray.new(now.whole, true):tvb("Put together")()
    branch:add(fields["knet.size"], message, message:len()):set_generated()
  end
  if model > 0 then
    local words = ("Node %d sends a message, compressed with %s"):format(host, MODELS[model] or model)
    return count > 1 and words or words .. "; totemviz replay FILE --pcap clear.pcap undoes that"
  elseif not is_totem(message) then
    return "Node " .. host .. " sends what is no message of Totem"
  end
  return totem(pinfo, tree:add(totem3, message, "Totem"), message, host)
end

local LINKS = {
  [0x81] = "Node %d asks on link %d: are you there?", [0x82] = "Node %d answers on link %d",
  [0x83] = "Node %d tries on link %d how large a packet may be", [0x84] = "Node %d had that large packet on link %d",
}

local function knet(pinfo, tree, data)
  local type, host, size = data(1, 1):uint(), data(2, 2):uint(), data:len()
  if (type == 0x81 or type == 0x82) and size > PING_SIZE then signature_size = size - PING_SIZE end
  local branch = tree:add(totem3, data(0, type == 0 and KNET_SIZE or size), "Kronosnet")
  branch:add(fields["knet.type"], data(1, 1))
  branch:add(fields["knet.host"], data(2, 2))
  if type == 0 then return knet_data(pinfo, tree, branch, data(0, size - signature_size), host) end
  branch:add(fields["knet.link"], data(6, 1))
  return LINKS[type]:format(host, data(6, 1):uint())
end

function totem3.dissector(buffer, pinfo, root)
  local data = buffer()
  local tree = root:add(totem3, data)
  pinfo.cols.protocol = "Totem"
  if is_totem(data) then
    pinfo.cols.info = totem(pinfo, tree, data)
  elseif is_knet(data) then
    pinfo.cols.info = knet(pinfo, tree, data)
  else
    local words = "Encrypted. To read it: totemviz replay FILE --authkey authkey --pcap clear.pcap"
    tree:add(fields.encrypted, true):set_generated()
    tree:append_text(": " .. words)
    pinfo.cols.info = words
  end
  return buffer:len()
end

-- Links 0 to 7 have these ports. A ring with another mcastport gives itself away.
for port = 5405, 5412 do DissectorTable.get("udp.port"):add(port, totem3) end

totem3:register_heuristic("udp", function(buffer, pinfo, root)
  local data = buffer()
  if not (is_totem(data) or is_knet(data) and (data:len() == PING_SIZE or is_totem(data(KNET_SIZE)))) then return false end
  pinfo.conversation = totem3
  totem3.dissector(buffer, pinfo, root)
  return true
end)
