using System.Runtime.Versioning;
using System.Text;
using System.Text.Json;
using Kapell.Kubelet.Files;
using Kapell.Kubelet.Model;
using Kapell.Machinery;

namespace Kapell.Kubelet.Runtime;

/// <summary>
/// Reads a variable from a file in an emptyDir (<c>fileKeyRef</c>, KEP-3721). The file has lines <c>NAME='value'</c>, blank lines and
/// comments; a value is literal and may span lines. Errors never quote the file, which may hold secrets.
/// </summary>
[SupportedOSPlatform("linux")]
internal static class EnvFile
{
    private const string ConfigError = "CreateContainerConfigError";
    private const int BytesMax = 1 << 20;

    /// <returns>Null if an optional file or key is missing.</returns>
    /// <exception cref="StartException">A required file or key is missing, or the file is invalid.</exception>
    public static string? Read(Pod pod, JsonElement selector, KubeletOptions options)
    {
        string volume = selector.Text("volumeName"), path = selector.Text("path"), key = selector.Text("key");
        string place = $"file \"{path}\" of volume \"{volume}\"";
        if (!pod.Spec.Items("volumes").Any(v => v.Text("name") == volume && v.Has("emptyDir")) || path.Length == 0
            || path.Split('/').Contains(".."))
        {
            throw new StartException(ConfigError, $"{place} is not a path inside an emptyDir");
        }

        // Containers write the volume, so no symlink in it is followed.
        string folder = options.EmptyDir(pod.Uid, volume);
        using FileStream? file = RegularFile.Open(folder, $"{folder}/{path}");
        byte[] bytes = new byte[Math.Min(file?.Length ?? 0, BytesMax + 1)];
        int length = file?.ReadAtLeast(bytes, bytes.Length, throwOnEndOfStream: false) ?? 0;
        string? value = length <= BytesMax ? Find(Encoding.UTF8.GetString(bytes, 0, length), key, place)
            : throw new StartException(ConfigError, $"{place} is larger than {BytesMax} bytes");
        return value is not null || selector.Bool("optional") ? value : throw new StartException(ConfigError,
            file is null ? $"{place} is missing or not a regular file" : $"environment variable key \"{key}\" not found in {place}");
    }

    // Unlike in a shell, the first assignment of a name wins, and later lines are not parsed.
    private static string? Find(string text, string key, string place)
    {
        for (ReadOnlySpan<char> rest = text.AsSpan().TrimStart(); rest.Length > 0; rest = rest[LineOf(rest).Length..].TrimStart())
        {
            ReadOnlySpan<char> line = LineOf(rest);
            if (line[0] == '#')
            {
                continue;
            }

            int start = text.Length - rest.Length, equals = line.IndexOf('=');
            StartException Invalid() => new(ConfigError,
                $"couldn't parse env file: line {text.AsSpan(0, start).Count('\n') + 1} of {place} is not NAME='value'");
            ReadOnlySpan<char> name = equals > 0 && !char.IsWhiteSpace(line[equals - 1]) ? line[..equals] : throw Invalid();
            ReadOnlySpan<char> found = [];
            rest = rest[(equals + 1)..];
            if (rest is ['\'', ..])
            {
                found = rest[1..].IndexOf('\'') is >= 0 and int length ? rest.Slice(1, length) : throw Invalid();
                rest = rest[(found.Length + 2)..];
            }

            if (!LineOf(rest).IsWhiteSpace() && !(char.IsWhiteSpace(rest[0]) && LineOf(rest).TrimStart()[0] == '#'))
            {
                throw Invalid();
            }

            if (name.SequenceEqual(key))
            {
                return found.ToString();
            }
        }

        return null;
    }

    private static ReadOnlySpan<char> LineOf(ReadOnlySpan<char> text) => text.IndexOf('\n') is >= 0 and int end ? text[..end] : text;
}
