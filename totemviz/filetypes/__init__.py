"""The types of files that users pass to totemviz.

`detection` recognizes a file by its content. Every loader uses it to name a file of the wrong type, usually through
`small_text`. `encodings` refuses text that can't be decoded correctly.
"""
