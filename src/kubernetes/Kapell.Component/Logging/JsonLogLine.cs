using System.Buffers;
using System.Globalization;
using System.Text;
using System.Text.Encodings.Web;
using System.Text.Json;
using Microsoft.Extensions.Logging;

namespace Kapell.Component.Logging;

/// <summary>
/// Formats log entries for <c>--logging-format=json</c>, with the keys that Kubernetes log collectors expect. Error entries have no
/// <c>v</c> key.
/// </summary>
/// <remarks>Kubernetes: k8s.io/component-base/logs/json</remarks>
public static class JsonLogLine
{
    private static readonly JsonWriterOptions Plain = new() { Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping };

    /// <summary>Formats one log entry as a single line of JSON.</summary>
    /// <param name="state">The entry's structured state. If it is a list of named values, each becomes a JSON key.</param>
    public static string Of<TState>(DateTimeOffset now, LogLevel level, string category, string message, TState state, Exception? error)
    {
        ArrayBufferWriter<byte> bytes = new();
        using (Utf8JsonWriter json = new(bytes, Plain))
        {
            json.WriteStartObject();
            json.WriteNumber("ts", Math.Round((now - DateTimeOffset.UnixEpoch).TotalMilliseconds, 3));
            json.WriteString("logger", category);
            json.WriteString("msg", message);
            if (level < LogLevel.Error)
            {
                json.WriteNumber("v", level < LogLevel.Information ? LoggingFlags.DebugVerbosity : 0);
            }

            if (error is not null)
            {
                json.WriteString("err", error.ToString());
            }

            foreach ((string name, object? value) in state as IEnumerable<KeyValuePair<string, object?>> ?? [])
            {
                WriteValue(json, JsonNamingPolicy.CamelCase.ConvertName(name), value);
            }

            json.WriteEndObject();
        }

        return Encoding.UTF8.GetString(bytes.WrittenSpan);
    }

    private static void WriteValue(Utf8JsonWriter json, string key, object? value)
    {
        if (key is "{OriginalFormat}" or "ts" or "logger" or "msg" or "v" or "err")
        {
            return;
        }

        switch (value)
        {
            case bool on:
                json.WriteBoolean(key, on);
                break;
            case int or long:
                json.WriteNumber(key, Convert.ToInt64(value, CultureInfo.InvariantCulture));
                break;
            case double number when double.IsFinite(number):
                json.WriteNumber(key, number);
                break;
            default:
                json.WriteString(key, Convert.ToString(value, CultureInfo.InvariantCulture));
                break;
        }
    }
}
