namespace Kapell.Machines;

/// <summary>The files of the folder Scripts, which the program embeds.</summary>
internal static class ShellScript
{
    public static string Text(string name)
    {
        using StreamReader text = new(typeof(ShellScript).Assembly.GetManifestResourceStream(name)!); // callers name constants
        return text.ReadToEnd().ReplaceLineEndings("\n");
    }

    /// <summary>The command that runs a script without a file; its arguments follow. Comments stay out of the process list.</summary>
    public static string[] Command(string name) =>
        ["/bin/sh", "-c", string.Join('\n', Text(name).Split('\n').Where(static line => !line.StartsWith('#'))), name];
}
