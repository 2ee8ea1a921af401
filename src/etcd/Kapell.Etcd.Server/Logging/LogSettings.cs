using System.Text.Json;
using Kapell.Base;
using Kapell.Storage.Logs;
using Microsoft.Extensions.Logging;

namespace Kapell.Etcd.Server.Logging;

/// <summary>The level, format and outputs of a member's log.</summary>
/// <remarks>etcd: server/embed/config_logging.go</remarks>
internal sealed record LogSettings
{
    public LogLevel Level { get; init; } = LogLevel.Information;

    /// <summary>True for JSON lines, false for tab-separated columns.</summary>
    public bool Json { get; init; } = true;

    /// <summary>The log outputs: "stderr", "stdout", "default" or file paths.</summary>
    public IReadOnlyList<string> Outputs { get; init; } = ["default"];

    /// <summary>The rotation settings; null if log files are never rotated.</summary>
    public LogRotation? Rotation { get; init; }

    /// <exception cref="FlagException">A value is unknown, or the values contradict each other.</exception>
    public static LogSettings Parse(string logger, string level, string format, IReadOnlyList<string> outputs, bool rotates,
        string rotation)
    {
        if (logger is not ("zap" or "capnslog"))
        {
            throw new FlagException($"unknown logger option \"{logger}\"");
        }

        if (format is not ("" or "json" or "console"))
        {
            throw new FlagException($"unknown log format: {format}, supported values json, console");
        }

        if (outputs.Count > 1 && outputs.Contains("default"))
        {
            throw new FlagException("multi logoutput for \"default\" is not supported yet");
        }

        if (outputs.Contains("systemd/journal"))
        {
            throw new FlagException("log output systemd/journal is not supported: a service's standard error is in the journal already");
        }

        bool hasFile = outputs.Any(static o => o is not ("default" or "stderr" or "stdout"));
        if (rotates && !hasFile)
        {
            throw new FlagException("log rotation requires a file output in --log-outputs");
        }

        return new LogSettings
        {
            Level = LevelOf(level),
            Json = format != "console" && logger == "zap",
            Outputs = outputs.Count > 0 ? [.. outputs.Distinct()] : ["default"],
            Rotation = rotates ? RotationConfig.Parse(rotation) : null,
        };
    }

    /// <summary>Parses a level as zap's Level.UnmarshalText does: case-insensitive, and empty means info.</summary>
    private static LogLevel LevelOf(string name) => name.ToLowerInvariant() switch
    {
        "debug" => LogLevel.Debug,
        "" or "info" => LogLevel.Information,
        "warn" => LogLevel.Warning,
        "error" => LogLevel.Error,
        "dpanic" or "panic" or "fatal" => LogLevel.Critical,
        _ => throw new FlagException($"unrecognized level: \"{name}\""),
    };
}

/// <summary>The value of <c>--log-rotation-config-json</c>.</summary>
/// <remarks>etcd: server/embed/config_logging.go setupLogRotation</remarks>
internal static class RotationConfig
{
    private const long Megabyte = 1024 * 1024;
    private const int DaysMax = 36_500;

    /// <exception cref="FlagException">The text is not valid JSON, or a number is out of range.</exception>
    public static LogRotation Parse(string json)
    {
        try
        {
            using JsonDocument document = JsonDocument.Parse(json);
            JsonElement root = document.RootElement;
            long size = Number(root, "maxsize");
            return new LogRotation(
                (size == 0 ? 100 : size) * Megabyte, TimeSpan.FromDays(Number(root, "maxage")), Number(root, "maxbackups"),
                Bool(root, "localtime"), Bool(root, "compress"));
        }
        catch (Exception e) when (e is JsonException or InvalidOperationException or FormatException)
        {
            throw new FlagException($"invalid log rotation config: {e.Message}");
        }
    }

    private static int Number(JsonElement root, string name)
    {
        int value = root.TryGetProperty(name, out JsonElement element) ? element.GetInt32() : 0;
        return value is >= 0 and <= DaysMax ? value : throw new FlagException($"invalid log rotation config: {name} is {value}");
    }

    private static bool Bool(JsonElement root, string name) => root.TryGetProperty(name, out JsonElement element) && element.GetBoolean();
}
