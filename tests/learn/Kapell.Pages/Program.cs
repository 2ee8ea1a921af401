using System.Diagnostics;
using System.Globalization;
using System.Text.Json.Nodes;
using Kapell.Pages;

// Drives a browser with commands from standard input, one per line. Every command prints one line: "ok", a value, or "failed: why".
//   open URL               show WIDTH HEIGHT light|dark LANGUAGE
//   get EXPRESSION         wait MILLISECONDS EXPRESSION (until it is true; prints how long that took)
//   click SELECTOR         key NAME
//   shot FILE.png [WHOLE]  memory (bytes of JavaScript objects)
//   unnamed (roles of the controls without an accessible name, or "none")
//   mark WORD (echoes WORD, which shows that all earlier commands have finished)
//   quit
const int PictureQuality = 55, LoadsMax = 100;
await using Browser browser = await Browser.StartAsync();
Console.WriteLine("ready");
while (Console.ReadLine() is { } line and not "quit")
{
    string[] words = line.Split(' ', 2, StringSplitOptions.TrimEntries);
    string rest = words.Length > 1 ? words[1] : "";
    try
    {
        Console.WriteLine(words[0] switch
        {
            "open" => await OpenAsync(rest),
            "show" => await ShowAsync(rest.Split(' ')),
            "get" => (await browser.EvaluateAsync(rest)).ReplaceLineEndings(" | "),
            "wait" => await WaitAsync(rest.Split(' ', 2)),
            "click" => await ClickAsync(rest),
            "key" => await PressAsync(rest),
            "shot" => await ShootAsync(rest.Split(' ')),
            "memory" => (await browser.DoAsync("Runtime.getHeapUsage", []))["usedSize"]!.ToString(),
            "unnamed" => await UnnamedAsync(),
            "mark" => rest,
            "" => "",
            _ => "failed: there is no such command",
        });
    }
    catch (InvalidOperationException e)
    {
        Console.WriteLine("failed: " + e.Message.ReplaceLineEndings(" | "));
    }
}

// A page that lacks an aborted script stays blank, so it is loaded again.
async Task<string> OpenAsync(string url)
{
    for (int load = 0; load < LoadsMax; load++)
    {
        int abortedBefore = browser.AbortedRequests;
        JsonObject navigation = await browser.DoAsync("Page.navigate", new JsonObject { ["url"] = url });
        string loaded = await WaitAsync(["60000", "document.readyState === 'complete' && location.href !== 'about:blank'"]);
        if (browser.AbortedRequests == abortedBefore && navigation["errorText"]?.ToString() != "net::ERR_NETWORK_CHANGED")
        {
            return loaded;
        }
    }

    return "failed: the addresses of this machine changed during each load";
}

async Task<string> ShowAsync(string[] how)
{
    await browser.DoAsync("Emulation.setDeviceMetricsOverride", new JsonObject
    {
        ["width"] = int.Parse(how[0], CultureInfo.InvariantCulture), ["height"] = int.Parse(how[1], CultureInfo.InvariantCulture),
        ["deviceScaleFactor"] = 1, ["mobile"] = false,
    });
    await browser.DoAsync("Emulation.setEmulatedMedia", new JsonObject
    {
        ["features"] = new JsonArray(new JsonObject { ["name"] = "prefers-color-scheme", ["value"] = how[2] }),
    });
    await browser.DoAsync("Emulation.setUserAgentOverride",
        new JsonObject { ["userAgent"] = "Kapell.Pages", ["acceptLanguage"] = how[3] });
    return "ok";
}

async Task<string> WaitAsync(string[] what)
{
    long began = Stopwatch.GetTimestamp();
    TimeSpan patience = TimeSpan.FromMilliseconds(int.Parse(what[0], CultureInfo.InvariantCulture));
    while (true)
    {
        string fault = "it is false";
        try
        {
            if (await browser.EvaluateAsync($"Boolean({what[1]})") == "true")
            {
                return string.Create(CultureInfo.InvariantCulture, $"{Stopwatch.GetElapsedTime(began).TotalMilliseconds:0}");
            }
        }
        catch (InvalidOperationException e)
        {
            fault = e.Message; // the elements that the expression needs may not exist yet
        }

        if (Stopwatch.GetElapsedTime(began) > patience)
        {
            return "failed: " + fault.ReplaceLineEndings(" | ");
        }

        await Task.Delay(20);
    }
}

async Task<string> ClickAsync(string selector)
{
    string place = JsonValue.Create(selector)!.ToJsonString();
    await browser.EvaluateAsync($"document.querySelector({place}).dispatchEvent(new MouseEvent('click', {{ bubbles: true }}))");
    return "ok";
}

async Task<string> PressAsync(string name)
{
    int code = name switch { "Tab" => 9, "Enter" => 13, "Space" => 32, "ArrowLeft" => 37, "ArrowRight" => 39, _ => 0 };
    string key = name == "Space" ? " " : name;
    foreach (string type in (string[])["keyDown", "keyUp"])
    {
        await browser.DoAsync("Input.dispatchKeyEvent", new JsonObject
        {
            ["type"] = type, ["key"] = key, ["code"] = name, ["windowsVirtualKeyCode"] = code,
            ["text"] = type == "keyDown" && name is "Enter" or "Space" ? name == "Enter" ? "\r" : " " : "",
        });
    }

    return "ok";
}

async Task<string> UnnamedAsync()
{
    string[] controls = ["button", "link", "slider", "textbox", "application", "image", "heading"];
    string[] unnamed = [.. (await browser.DoAsync("Accessibility.getFullAXTree", []))["nodes"]!.AsArray()
        .Where(static n => (bool?)n!["ignored"] != true && string.IsNullOrWhiteSpace((string?)n!["name"]?["value"]))
        .Select(static n => (string?)n!["role"]?["value"] ?? "").Where(controls.Contains)];
    return unnamed.Length == 0 ? "none" : "failed: " + string.Join(", ", unnamed);
}

async Task<string> ShootAsync(string[] what)
{
    JsonObject picture = await browser.DoAsync("Page.captureScreenshot",
        new JsonObject
        {
            ["format"] = what[0].EndsWith(".webp", StringComparison.Ordinal) ? "webp" : "png", ["quality"] = PictureQuality,
            ["captureBeyondViewport"] = what.Length > 1,
        });
    await File.WriteAllBytesAsync(what[0], Convert.FromBase64String(picture["data"]!.ToString()));
    return "ok";
}
