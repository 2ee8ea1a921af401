namespace Kapell.Cel.Syntax;

/// <summary>Collects the reasons why Kubernetes refuses an expression. Compiling goes on, since a stored one must still run.</summary>
internal sealed class Diagnostics(string text)
{
    /// <summary>The first fault of either kind.</summary>
    public CelException? First { get; private set; }

    public CelException? FirstError { get; private set; }

    public static string Undeclared(string name) => $"undeclared reference to '{name}' (in container '')";

    /// <summary>Reports something that Kubernetes refuses, although it has a value, such as <c>1 == 1.0</c>.</summary>
    public void Nonstandard(int at, string why) => First ??= Fault(at, why);

    /// <summary>Reports something that cannot run, such as an undeclared name.</summary>
    public void Error(int at, string why)
    {
        FirstError ??= Fault(at, why);
        First ??= FirstError;
    }

    /// <summary>Creates the exception for a fault, in cel-go's format.</summary>
    public CelException Fault(int at, string why)
    {
        ReadOnlySpan<char> before = text.AsSpan(0, Math.Min(at, text.Length));
        int line = before.Count('\n') + 1;
        int column = before.Length - before.LastIndexOf('\n');
        return new CelException($"ERROR: <input>:{line}:{column}: {why}")
        {
            Excerpt = $"\n | {text.Split('\n')[line - 1]}\n | {new string('.', column - 1)}^",
        };
    }
}
