namespace Kapell.Cel.Syntax;

internal enum TokenKind
{
    End,
    Name,
    Value,
    Symbol,
}

/// <summary>One token of an expression. <paramref name="Value"/> is set for literals.</summary>
internal readonly record struct Token(TokenKind Kind, int At, string Text, object? Value = null);
