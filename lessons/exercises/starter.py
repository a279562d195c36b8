"""Your Totem. Save this file, and totemviz checks it.

Every node runs its own copy of this file. Your code takes over a ring that
is already running, so don't assume that the numbers start at 1. An exercise
doesn't call the functions of later exercises.

node.name         This node, such as "B".
node.members      All nodes in ring order, such as ["A", "B", "C"].
node.queue        A list of the messages to send, oldest first.
node.copies       A dict for the messages that you keep, by number.
node.aru          This node has "all received up to" this number.
                  You keep it up to date.
token.seq         The last number that a message was given.
token.rtr         A list of the numbers that nodes have requested.
token.aru         The ring's estimate of "all received up to."
                  A later node might still lower it.
token.lowered_by  The name of the node that holds token.aru below token.seq,
                  or None.
message.sender    The name of the node that queued the message.
message.text      The message's word, such as "fox".

node.pass_token(name)         Send the token to a node.
node.multicast(seq, message)  Send a message to all nodes. This node gets its
                              own new messages right after stage 3.
node.deliver(message)         Hand a message to the application.
print(...)                    Show a value below your code.
"""


def start(node):
    # Set your own variables here,
    # as in: node.visits = 0
    pass


# Stage 1
def receive(node, token):
    # Exercise 6: Discard copies.
    pass


# Stage 2
def retransmit(node, token):
    # Exercise 4: Request and resend.
    pass


# Stage 3
def multicast(node, token):
    # Exercise 2: Number and send.
    pass


# Stage 4, which you extend in exercise 5
def update_and_pass(node, token):
    # Exercise 1: Pass the token.
    pass


def on_message(node, seq, message):
    # Exercise 3: Deliver in order.
    pass
