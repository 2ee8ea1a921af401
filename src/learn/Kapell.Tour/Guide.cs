using Kapell.Base;
using Kapell.Etcd.Client;
using Kapell.Story.Diagnosis;

namespace Kapell.Tour;

/// <summary>Leads a learner through one chapter or exercise.</summary>
/// <param name="input">Null to ask nothing.</param>
internal sealed class Guide(Stage stage, TourLab lab, Wording say, TextReader? input, TextWriter output)
{
    private static string OnServer => "kapell lab exec " + Exercise.Server;

    /// <returns>Whether the guess was right; null if the chapter could not show its claim.</returns>
    public Task<bool?> TellAsync(Chapter chapter) => ShowingAsync(async () =>
    {
        output.WriteLine($"  {chapter.Story}\n\n  {chapter.Question}");
        string[] numbers = [.. chapter.Choices.Select(static (_, i) => $"{i + 1}")];
        output.WriteLine(string.Join('\n', numbers.Zip(chapter.Choices, static (number, choice) => $"    {number}  {choice}")));
        string guess = "?";
        while (guess.Length > 0 && !numbers.Contains(guess))
        {
            guess = await AskAsync(say["  Your guess (1 to 3, or Enter to see): ", "  예상해 보세요 (1~3, 그냥 보려면 Enter): "]);
        }

        output.WriteLine();
        await lab.PrepareAsync(chapter.Scene);
        await chapter.RunAsync(stage);
        bool isRight = guess == numbers[chapter.Right];
        output.WriteLine("\n  " + (isRight ? say["You guessed right.", "맞았습니다."]
            : say["The answer: ", "정답: "] + chapter.Choices[chapter.Right] + "."));
        output.WriteLine($"  {say["If you run a cluster:", "클러스터를 운영한다면:"]} {chapter.Meaning}");
        output.WriteLine(say[$"  In kapell console, see the view {ViewName(chapter.View)}.",
            $"  콘솔에서는 '{ViewName(chapter.View)}' 보기를 여세요."]);
        return isRight;
    });

    /// <returns>Whether the learner mended it without the solution; null if the exercise could not be set up or solved.</returns>
    public Task<bool?> SetAsync(Exercise exercise) => ShowingAsync(async () =>
    {
        await lab.PrepareAsync(TourLab.HasMachines ? Scene.Server : Scene.Simulated);
        await BreakAsync(exercise);
        bool isTouched = false;
        output.WriteLine(say[$"  Make {exercise.Target} work, with nginx on port 80. Type commands, such as kubectl get pods; each line "
            + $"runs "
            + "in a new shell on the lab's server.",
            $"  {exercise.Target}: nginx가 80번 포트에서 응답하게 고쳐 보세요. kubectl get pods 같은 명령을 입력하면 한 줄씩 랩의 서버에서 따로 실행됩니다."]);
        output.WriteLine(say["  Enter checks. Also: hint, solution, q.", "  Enter를 누르면 확인합니다. hint, solution, q도 입력할 수 있습니다."]);
        while ((input is null ? "solution" : await AskAsync("server$ ")) is var line and not "solution")
        {
            if (line.Length > 0)
            {
                isTouched |= line != "hint";
                string why = $"kapell why {exercise.Target}{stage.LanguageFlag}";
                await stage.HandOverAsync([.. CommandLine.Split(OnServer), "sh", "-c", line == "hint" ? why : line]);
            }
            else if (await WorksAsync(exercise))
            {
                stage.Note($"{exercise.Target} works", $"{exercise.Target}: 이제 동작한다");
                return true;
            }
            else
            {
                output.WriteLine(say["  Not yet. A change may take some seconds; hint says what kapell why finds.",
                    "  아직입니다. 반영에 몇 초 걸릴 수 있습니다. hint를 입력하면 지금의 문제를 알려 줍니다."]);
            }
        }

        if (isTouched)
        {
            output.WriteLine(say["  The solution starts from the original mistake.", "  처음의 상태로 되돌린 뒤에 풀이를 보여 줍니다."]);
            await BreakAsync(exercise);
        }

        await stage.RunAsync($"{OnServer} kapell why {exercise.Target}{stage.LanguageFlag}");
        await stage.RunAsync($"{OnServer} {exercise.Solution}");
        await stage.UntilAsync(exercise.Target, () => WorksAsync(exercise));
        stage.Note($"{exercise.Target} works", $"{exercise.Target}: 이제 동작한다");
        return false;
    });

    /// <exception cref="OperationCanceledException">The learner typed q or Ctrl-C, or the input has ended.</exception>
    public async Task<string> AskAsync(string question)
    {
        if (input is null)
        {
            return "";
        }

        await output.WriteAsync(question);
        await output.FlushAsync(stage.Stopping);
        // Reading a terminal blocks its thread, and cannot be cancelled.
        return (await Task.Run(input.ReadLine, stage.Stopping).WaitAsync(stage.Stopping))?.Trim() is { } line and not ("q" or "quit" or "ㅂ")
            ? line
            : throw new OperationCanceledException();
    }

    private string ViewName(string view) => view switch
    {
        "why" => say["Why", "이유"],
        "changes" => say["Changes", "변경"],
        "path" => say["Path", "경로"],
        "cluster" => say["Cluster", "클러스터"],
        "store" => "etcd",
        "leaders" => say["Leaders", "리더"],
        _ => say["Quorum", "과반수"],
    };

    private Task<Ran> ShellAsync(string script) => stage.RunQuietlyAsync($"{OnServer} sh -c \"{script}\"");

    private async Task<bool> WorksAsync(Exercise exercise) => (await ShellAsync(exercise.Proof)).IsGood;

    private async Task BreakAsync(Exercise exercise)
    {
        await ShellAsync(Exercise.Clearing);
        if (await ShellAsync(exercise.Breaking) is { IsGood: false } failed)
        {
            throw new TourException(failed.Output.Trim());
        }

        await stage.UntilAsync(exercise.Cause,
            async () => (await ShellAsync($"kapell why --lang en {exercise.Target}")).Says(exercise.Cause));
    }

    private async Task<bool?> ShowingAsync(Func<Task<bool>> show)
    {
        try
        {
            return await show();
        }
        catch (Exception e) when (e is TourException or ProblemException or EtcdException)
        {
            stage.Stopping.ThrowIfCancellationRequested(); // Ctrl-C has ended the chapter's command too
            output.WriteLine(say["  ✗ this could not be shown: ", "  ✗ 보여 주지 못했습니다: "] + ProblemException.Show(e));
            return null;
        }
    }
}
