//! Reads the fenced blocks of a page.

/// Language and text of each block, also of indented ones.
pub fn all_blocks(page: &str) -> Vec<(&str, String)> {
    let (mut found, mut lines) = (Vec::new(), page.lines());
    while let Some(line) = lines.next() {
        let Some(language) = line.trim().strip_prefix("```") else { continue };
        let indent = line.len() - line.trim_start().len();
        let inside = lines.by_ref().take_while(|line| line.trim() != "```");
        found.push((
            language,
            inside.flat_map(|line| [line.get(indent..).unwrap_or_default(), "\n"]).collect(),
        ));
    }
    found
}

/// The text of each block of one language.
pub fn blocks(page: &str, language: &str) -> impl Iterator<Item = String> {
    all_blocks(page).into_iter().filter(move |block| block.0 == language).map(|block| block.1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_lose_their_indentation_and_others_are_passed_over() {
        let text = "a\n```sh\none\n\ntwo\n```\n```yaml\nx: 1\n```\n1. b\n\n   ```sh\n   three \\\n     four\n   ```\n";
        let found: Vec<String> = blocks(text, "sh").collect();
        assert_eq!(found, ["one\n\ntwo\n", "three \\\n  four\n"]);
    }
}
