using System.Text.Json.Nodes;

namespace Kapell.Node.Images;

/// <summary>Chooses Entrypoint and Cmd for an image of Debian packages.</summary>
internal static class ImageStart
{
    /// <param name="config">The image's configuration, which is changed.</param>
    /// <param name="entrypoint">Program and arguments that the user chose; empty for the default.</param>
    /// <param name="command">A shell command, or the default arguments of an entrypoint; empty for none.</param>
    /// <param name="program">The packages' main program; null if unknown.</param>
    public static void Set(JsonObject config, string entrypoint, string command, string? program)
    {
        if (entrypoint.Length > 0)
        {
            config["Entrypoint"] = Words(entrypoint);
            if (command.Length > 0)
            {
                config["Cmd"] = Words(command);
            }

            return;
        }

        config["Cmd"] = command.Length > 0 ? new JsonArray("/bin/sh", "-c", "exec " + command) : new JsonArray("/bin/sh");
        if ((command.Length > 0 ? command.Split(' ')[0] : program) is { Length: > 0 } started)
        {
            // Most charts set only args. As in many official images, a first argument that is an option is passed to the program.
            config["Entrypoint"] = new JsonArray("/bin/sh", "-c", $"case \"$1\" in -*) set -- {started} \"$@\";; esac; exec \"$@\"", "sh");
        }
    }

    /// <summary>Finds a package's main program: the one with the package's name, or its only one.</summary>
    /// <param name="files">The files that dpkg lists for the package.</param>
    public static string? ProgramOf(string package, IEnumerable<string> files)
    {
        string[] programs = [.. files.Where(static f => Path.GetDirectoryName(f) is "/usr/bin" or "/usr/sbin" or "/bin" or "/sbin")
            .Select(static f => Path.GetFileName(f)!)];
        return programs.Contains(package) ? package : programs.Length == 1 ? programs[0] : null;
    }

    private static JsonArray Words(string text) =>
        new([.. text.Split(' ', StringSplitOptions.RemoveEmptyEntries).Select(static w => (JsonNode)w)]);
}
