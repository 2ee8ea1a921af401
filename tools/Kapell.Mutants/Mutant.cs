using Microsoft.CodeAnalysis.Text;

namespace Kapell.Mutants;

/// <summary>One mutation: a span of source code and its faulty replacement.</summary>
/// <param name="File">The file's path, relative to the repository.</param>
/// <param name="Line">The one-based line number.</param>
/// <param name="Broken">The text that takes the place of <paramref name="Span"/>; <c>{0}</c> is the mutant's number.</param>
/// <param name="IsStatic">
/// The code is in a static initializer, which runs once per process, so the tests that depend on it are unknown.
/// </param>
internal sealed record Mutant(string File, int Line, TextSpan Span, string What, string Broken, bool IsStatic)
{
    public override string ToString() => $"{File}:{Line} {What}";
}
