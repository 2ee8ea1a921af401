namespace Kapell.Machinery.Patterns;

/// <summary>A step of a compiled pattern. Distances are relative, so a repetition can copy its operand's steps as they are.</summary>
internal abstract record Instruction
{
    /// <summary>Consumes a code point of the set.</summary>
    public sealed record Take(RuneSet Set) : Instruction;

    /// <summary>Goes on at two distances. A match along the first one wins. With equal distances, it is a jump.</summary>
    public sealed record Fork(int First, int Second) : Instruction;

    /// <summary>Notes the position: group n begins at slot 2n, and ends at the next.</summary>
    public sealed record Save(int Slot) : Instruction;

    /// <param name="Kind">The letter of <c>\A</c>, <c>\z</c>, <c>\b</c> or <c>\B</c>; or <c>^</c> and <c>$</c> for lines.</param>
    public sealed record Anchor(char Kind) : Instruction
    {
        public bool HoldsAt(ReadOnlySpan<char> text, int at) => Kind switch
        {
            'A' => at == 0,
            'z' => at == text.Length,
            '^' => at == 0 || text[at - 1] == '\n',
            '$' => at == text.Length || text[at] == '\n',
            'b' => IsWord(text, at - 1) != IsWord(text, at),
            _ => IsWord(text, at - 1) == IsWord(text, at),
        };

        private static bool IsWord(ReadOnlySpan<char> text, int at) =>
            at >= 0 && at < text.Length && (char.IsAsciiLetterOrDigit(text[at]) || text[at] == '_');
    }
}
