using Kapell.Client;
using Kapell.Machinery;
using Microsoft.Extensions.Logging;

namespace Kapell.ApiServer.Http;

/// <summary>
/// A configuration file that is polled and reloaded when it changes. Invalid content is logged, and the previous settings stay in effect.
/// </summary>
internal sealed class WatchedFile<T>
    where T : class
{
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(5);
    private readonly string _path;
    private readonly Func<byte[], T> _parse;
    private readonly TimeProvider _time;
    private readonly ILogger _log;
    private byte[] _seen;
    private string _fault = "";
    private volatile T _current;

    /// <param name="path">The file.</param>
    /// <param name="parse">Parses the file's content; throws <see cref="FormatException"/> if it is invalid.</param>
    /// <param name="time">The clock for polling.</param>
    /// <param name="log">Logs reloads and their errors.</param>
    /// <exception cref="FormatException">The initial content is invalid.</exception>
    public WatchedFile(string path, Func<byte[], T> parse, TimeProvider time, ILogger log)
    {
        (_path, _parse, _time, _log) = (path, parse, time, log);
        _seen = File.ReadAllBytes(path);
        _current = parse(_seen);
    }

    public T Current => _current;

    public async Task RunAsync(CancellationToken stopping)
    {
        while (true)
        {
            await _time.DelayAsync(Period, stopping);
            try
            {
                byte[] content = await File.ReadAllBytesAsync(_path, stopping);
                if (!content.AsSpan().SequenceEqual(_seen))
                {
                    _seen = content;
                    _current = _parse(content);
                    HttpLog.SettingsRead(_log, _path);
                }

                _fault = "";
            }
            catch (Exception e) when (e is FormatException or StatusException or IOException or UnauthorizedAccessException)
            {
                // Log a repeated error, such as a missing file, only once.
                if (_fault != e.Message)
                {
                    _fault = e.Message;
                    HttpLog.SettingsKept(_log, _path, e.Message);
                }
            }
        }
    }
}
