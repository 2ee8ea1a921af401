namespace Kapell.Base;

/// <summary>Quotes arguments in commands that users copy into a shell.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class ShellText
{
    private const string Plain = "_./@%+=:,-~";

    /// <summary>Returns the text as one shell word, in single quotes if it is empty or contains special characters.</summary>
    public static string Quote(string text) =>
        text.Length > 0 && text.All(static c => char.IsAsciiLetterOrDigit(c) || Plain.Contains(c, StringComparison.Ordinal)) ? text
            : $"'{text.Replace("'", "'\\''", StringComparison.Ordinal)}'";
}
