using System.Globalization;
using System.Text;
using System.Text.Json.Nodes;
using System.Threading.Channels;
using Kapell.Base;
using Kapell.Consul.Http;
using Kapell.Consul.Settings;
using Kapell.Consul.Text;
using Kapell.Storage.Logs;
using Microsoft.Extensions.Logging;

namespace Kapell.Consul.Hosting;

/// <summary>The agent's log: the entries from <c>log_level</c> on, for the host's log and for <c>log_file</c>. Thread-safe.</summary>
internal sealed class AgentLogs : ILoggerFactory
{
    private const int BacklogMax = 512; // A follower that reads more slowly misses entries.
    private readonly Lock _lock = new(); // guards writes, _followers and _file
    private readonly List<Follower> _followers = [];
    private readonly ILoggerFactory _host;
    private readonly TextWriter? _jsonConsole;
    private readonly AgentSettings _settings;
    private readonly TimeProvider _time;
    private readonly RepeatedFault _fileFault;
    private RotatingFile? _file;

    /// <param name="console">Gets the entries of <c>log_json</c> in place of the host's log; null inside another program.</param>
    /// <exception cref="IOException">The file cannot be opened.</exception>
    public AgentLogs(ILoggerFactory host, TextWriter? console, AgentSettings settings, TimeProvider time)
    {
        (_host, _settings, _time) = (host, settings, time);
        _jsonConsole = settings.Log.IsJson ? console : null;
        _fileFault = new RepeatedFault(host.CreateLogger("consul"), "writing log_file");
        if (settings.Log.File is { } path)
        {
            Directory.CreateDirectory(Path.GetDirectoryName(Path.GetFullPath(path))!);
            _file = new RotatingFile(path, settings.Log.Rotation, time) { OnRotationFailure = e => _fileFault.Report(e.Message) };
        }
    }

    /// <summary>A logger that ignores <c>log_level</c>.</summary>
    public ILogger Unfiltered => new Logger(this, "consul", static _ => true);

    public ILogger CreateLogger(string categoryName) => From(LogLevel.Trace).CreateLogger(categoryName);

    /// <summary>Returns this log without the entries below a level.</summary>
    public ILoggerFactory From(LogLevel least) => new Filtered(this, level => level >= least && level >= _settings.Log.Level);

    /// <summary>Answers <c>/v1/agent/monitor</c> with the entries from now on. Those below <c>log_level</c> do not exist.</summary>
    public Reply Monitor(Call call)
    {
        string name = call["loglevel"]?.ToLowerInvariant() ?? "";
        LogLevel least = (name is "trace" or "debug" ? LogLevel.Debug : LogSettings.LevelOf(name))
            ?? throw ConsulException.BadRequest($"Bad request: Unknown log level: {call["loglevel"]}");
        return Reply.OfText(200, "") with { Follow = (body, leaving) => FollowAsync(least, call.Has("logjson"), body, leaving) };
    }

    /// <summary>Shows a request to the monitors at the level debug. Only the path's beginning is shown: the rest may be secret.</summary>
    public void TraceRequest(Call call, int status)
    {
        if (_followers.Count > 0) // Without the lock, a new follower may miss an entry.
        {
            string area = call.Path.Split('/')[0];
            Write(LogLevel.Debug, "http", $"Request finished: method={call.Method} url=/v1/{area} status={status}", isKept: false);
        }
    }

    public void AddProvider(ILoggerProvider provider) => _host.AddProvider(provider);

    public void Dispose()
    {
        lock (_lock)
        {
            _file?.Dispose();
            _file = null;
        }
    }

    private async Task FollowAsync(LogLevel least, bool isJson, Stream body, CancellationToken leaving)
    {
        Channel<string> lines = Channel.CreateBounded<string>(BacklogMax);
        Follower follower = new(least, isJson, lines.Writer);
        lock (_lock)
        {
            _followers.Add(follower);
        }

        try
        {
            await body.FlushAsync(leaving);
            await foreach (string line in lines.Reader.ReadAllAsync(leaving))
            {
                await body.WriteAsync(Encoding.UTF8.GetBytes(line + "\n"), leaving);
            }
        }
        finally
        {
            lock (_lock)
            {
                _followers.Remove(follower);
            }
        }
    }

    private void Write(LogLevel level, string module, string message, bool isKept = true)
    {
        string now = _time.GetUtcNow().ToString("yyyy-MM-dd'T'HH:mm:ss.fff'Z'", CultureInfo.InvariantCulture);
        string word = level switch
        {
            < LogLevel.Information => "debug",
            LogLevel.Information => "info",
            LogLevel.Warning => "warn",
            _ => "error",
        };
        JsonObject json = new() { ["@level"] = word, ["@message"] = message, ["@module"] = module, ["@timestamp"] = now };
        string jsonLine = Encoding.UTF8.GetString(Json.Bytes(json));
        string textLine = $"{now} [{word.ToUpperInvariant()}] {module}: {VisibleText.Entry(message)}";
        lock (_lock)
        {
            foreach (Follower follower in _followers.Where(f => level >= f.Least))
            {
                follower.Lines.TryWrite(follower.IsJson ? jsonLine : textLine);
            }

            if (!isKept)
            {
                return;
            }

            _jsonConsole?.WriteLine(jsonLine);
            try
            {
                _file?.Write((_settings.Log.IsJson ? jsonLine : textLine) + "\n");
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException)
            {
                _fileFault.Report(e.Message);
            }
        }
    }

    private sealed record Follower(LogLevel Least, bool IsJson, ChannelWriter<string> Lines);

    private sealed class Filtered(AgentLogs logs, Func<LogLevel, bool> passes) : ILoggerFactory
    {
        public ILogger CreateLogger(string categoryName) => new Logger(logs, categoryName, passes);

        public void AddProvider(ILoggerProvider provider) => logs.AddProvider(provider);

        public void Dispose()
        {
        }
    }

    private sealed class Logger(AgentLogs logs, string module, Func<LogLevel, bool> passes) : ILogger
    {
        private readonly ILogger _host = logs._host.CreateLogger(module);

        public IDisposable? BeginScope<TState>(TState state) where TState : notnull => _host.BeginScope(state);

        public bool IsEnabled(LogLevel level) => passes(level) && _host.IsEnabled(level);

        public void Log<TState>(LogLevel level, EventId id, TState state, Exception? exception, Func<TState, Exception?, string> format)
        {
            if (!IsEnabled(level))
            {
                return;
            }

            logs.Write(level, module, $"{format(state, exception)} {exception}".TrimEnd());
            if (logs._jsonConsole is null)
            {
                _host.Log(level, id, state, exception, format);
            }
        }
    }
}
