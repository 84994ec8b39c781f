//! Tests of the chat.

mod chat_usage;
mod players;
